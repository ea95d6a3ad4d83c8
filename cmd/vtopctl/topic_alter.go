package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func topicAlterCommand(o *options) *cobra.Command {
	var req adminapi.AlterTopicRequest
	w := &waiter{options: o}
	var settings configureFlags
	var ranges int
	cmd := &cobra.Command{
		Use:   "alter TOPIC",
		Short: "Change the settings, the number of ranges or the replication factor of a topic",
		Long: `With --config and --delete-config, changes settings such as retention.ms. Either all changes are applied or none.
If the change deletes stored records, the command says how many, and which groups have not read them. You must then
type the topic's name on a terminal, or pass --yes.

With --ranges N, adds ranges until the topic has N. Records stay where they are, but new records of a key may go to
another range, so consumers may see them before the older ones. Ranges can't be removed.

With --replicas N, changes the replication factor and waits until every range has N replicas. The cluster copies a few
ranges at a time and does not interrupt clients. Ctrl-C only stops waiting: run the same command to wait again, or
topic describe to see the progress.

Exit codes:
  0    the change is complete; with --no-wait, it has started
  1    the topic was deleted, or its replication factor was changed again, while waiting
  2    usage error, invalid setting, topic not found, or no response
  3    refused: the cluster has fewer than N nodes, min.insync.replicas is too high for N, or the topic has more ranges
  130  stopped waiting; the change continues`,
		Example: `  vtopctl topic alter orders --config retention.ms=1d --config retention.bytes=50GB
  vtopctl topic alter orders --delete-config retention.ms --dry-run
  vtopctl topic alter orders --ranges 24
  vtopctl topic alter orders --replicas 5`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Topic = args[0]
			if settings.dryRun && !settings.given() {
				return usagef("--dry-run works only with --config and --delete-config: nothing was changed")
			}
			if cmd.Flags().Changed("ranges") {
				return o.addRanges(cmd, adminapi.AddRangesRequest{TopicRequest: req.TopicRequest, Ranges: ranges})
			}
			if settings.given() {
				return settings.run(o, cmd, req.TopicRequest)
			}
			if req.ReplicationFactor < 1 {
				return usagef("nothing to change: use --config NAME=VALUE, --delete-config NAME, --ranges N, or " +
					"--replicas N (1 or more)")
			}
			t, err := ask(cmd.Context(), o, fleet.AskLong, adminapi.AlterTopic, req)
			if err != nil {
				return notStarted(err)
			}
			if !w.noWait {
				if err := w.awaitReplicas(cmd, t, req.ReplicationFactor); err != nil {
					return err
				}
			}
			return o.print(cmd, t, func(out io.Writer) {
				fmt.Fprintf(out, "topic %s: replication factor %d, %s\n", t.Name, req.ReplicationFactor, rangesDone(t))
			})
		},
	}
	settings.bind(cmd)
	cmd.Flags().IntVar(&ranges, "ranges", 0, "new number of ranges; also --partitions")
	cmd.Flags().IntVar(&req.ReplicationFactor, "replicas", 0, "new replication factor")
	w.addFlags(cmd, "return as soon as the change has started")
	return cmd
}

func (o *options) addRanges(cmd *cobra.Command, req adminapi.AddRangesRequest) error {
	if f := cmd.Flags(); f.Changed("replicas") || f.Changed("config") || f.Changed("delete-config") {
		return usagef("--ranges can't be combined with other changes: run two commands")
	}
	if req.Ranges < 1 {
		return usagef("--ranges %d: want the new total, 1 or more", req.Ranges)
	}
	return notStarted(show(o, cmd, adminapi.AddRanges, req, func(w io.Writer, t *adminapi.Topic) {
		fmt.Fprintf(w, "topic %s: %s\n", t.Name, display.Counted(int64(t.Ranges), "range"))
	}))
}

// awaitReplicas updates t until every range of the topic has its target replicas.
func (w *waiter) awaitReplicas(cmd *cobra.Command, t *adminapi.TopicDetail, replicas int) error {
	continues := fmt.Sprintf("the change continues: `vtopctl topic describe %s` shows the progress", t.Name)
	return awaitLine(w, cmd, t, changingLine, continues, func(ctx context.Context) (*adminapi.TopicDetail, error) {
		now, err := ask(ctx, w.options, fleet.AskTime, adminapi.GetTopic, adminapi.TopicRequest{Topic: t.Name})
		switch {
		case err == nil && now.ID != t.ID, fleet.HasCode(err, adminapi.CodeNotFound):
			err = exitf(exitFailed, "topic %s was deleted meanwhile", t.Name)
		case err == nil && now.ReplicationFactor != replicas:
			err = exitf(exitFailed, "the replication factor of %s was set to %d meanwhile", t.Name, now.ReplicationFactor)
		}
		return now, err
	})
}

func changingLine(t *adminapi.TopicDetail) string {
	if len(t.Changing) == 0 {
		return ""
	}
	c := t.Changing[0]
	return fmt.Sprintf("%s: %s; %s: %s", t.Name, rangesDone(t), c.Range, c.Reason)
}

func rangesDone(t *adminapi.TopicDetail) string {
	return fmt.Sprintf("%d of %s %s replicas", t.Ranges-len(t.Changing), phrase.Counted(t.Ranges, "range"),
		phrase.Plural(t.Ranges-len(t.Changing), "has its", "have their"))
}

func drawChanging(w io.Writer, changing []adminapi.ChangingRange) {
	table(w, "RANGE FACTOR REPLICAS TARGET WHY", changing, func(c adminapi.ChangingRange) row {
		return row{c.Range, c.ReplicationFactor, c.Replicas, c.Target, c.Reason}
	})
}
