package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func topicCommand(o *options) *cobra.Command {
	return parentCommand("topic", "Manage topics, and write, read and search records, also with a schema",
		topicProduceCommand(o), topicConsumeCommand(o), topicCopyCommand(o),
		topicCreateCommand(o), topicListCommand(o),
		topicDescribeCommand(o), topicAlterCommand(o), topicTrimCommand(o), topicDeleteCommand(o), topicUndeleteCommand(o))
}

func topicCreateCommand(o *options) *cobra.Command {
	var req adminapi.CreateTopicRequest
	var config []string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Create a topic",
		Example: "  vtopctl topic create orders --ranges 12 --replicas 3 --config retention.ms=7d",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name = args[0]
			var err error
			if req.Config, err = parseSettings(config); err != nil {
				return err
			}
			return show(o, cmd, adminapi.CreateTopic, req, func(w io.Writer, t *adminapi.TopicDetail) {
				fmt.Fprintf(w, "topic %s created: %s, %s, id %s\n", t.Name, phrase.Counted(t.Ranges, "range"),
					phrase.Counted(t.Replicas, "replica"), t.ID)
				settings := defaults.Changed(t.Defaults, t.Config, nil)
				if err := cmp.Or(topicconfig.CheckTiering(settings), defaults.CheckLocalLimits(t.Config, settings)); err != nil {
					warnf(cmd, "%v", err)
				}
				warnOfMinimum(cmd, t.Config, t.ReplicationFactor)
			})
		},
	}
	cmd.Flags().IntVar(&req.Ranges, "ranges", 0, "number of ranges (0: the cluster's default); also --partitions")
	cmd.Flags().IntVar(&req.Replicas, "replicas", 0, "replicas of each range (0: the cluster's default)")
	cmd.Flags().StringArrayVar(&config, "config", nil, settingHelp)
	return cmd
}

const settingHelp = "Kafka topic setting as NAME=VALUE, such as retention.ms=7d or retention.bytes=1GB; may be repeated"

// parseSettings parses the values of --config.
func parseSettings(pairs []string) (map[string]string, error) {
	settings, err := input.Settings(pairs)
	if err != nil {
		return nil, usagef("--config %w", err)
	}
	return settings, nil
}

func configText(config map[string]string) string {
	var parts []string
	for k, v := range config {
		parts = append(parts, k+"="+v)
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

func topicDescribeCommand(o *options) *cobra.Command {
	order, settings := "range", false
	cmd := &cobra.Command{
		Use:     "describe TOPIC",
		Short:   "Show a topic with its size, rates and ranges",
		Long:    "Shows a topic with its size, rates and ranges.\n\n" + usageHelp,
		Example: "  vtopctl topic describe orders\n  vtopctl topic describe orders --settings",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := call(o, cmd, adminapi.GetTopic, adminapi.TopicRequest{Topic: args[0]})
			if err != nil {
				return err
			}
			if settings {
				return o.printSettings(cmd, t.Settings)
			}
			sortRanges(t, order)
			return o.print(cmd, t, func(w io.Writer) { drawTopic(w, t) })
		},
	}
	addSort(cmd, &order, "range", "bytes", "size", "records", "rate", "in", "out", "records-in")
	cmd.Flags().BoolVar(&settings, "settings", false, "show every setting with its value and source instead")
	return cmd
}

func (o *options) printSettings(cmd *cobra.Command, settings []adminapi.Setting) error {
	if len(settings) == 0 {
		return usagef("the node runs an older release, which does not list settings: omit --settings")
	}
	return o.print(cmd, settings, func(w io.Writer) {
		table(w, "SETTING VALUE SOURCE", settings,
			func(s adminapi.Setting) row { return row{s.Name, orDash(s.Value), s.Source} })
	})
}

func drawTopic(w io.Writer, t *adminapi.TopicDetail) {
	fmt.Fprintf(w, "topic %s, id %s, %s, replication factor %d\nconfig %s\n", t.Name, t.ID,
		phrase.Counted(t.Ranges, "range"), t.ReplicationFactor, orDash(configText(t.Config)))
	if t.SourceCluster != "" {
		fmt.Fprintf(w, "imported from cluster %s: closed to producers, and without retention of its own\n",
			cellText(t.SourceCluster))
	}
	if len(t.BacklogOf) > 0 {
		fmt.Fprintln(w, plain.Line(display.Backlog(t.BacklogOf)))
	}
	inherited := map[string]string{}
	for _, s := range t.Settings {
		if s.Source == string(defaults.FromCluster) {
			inherited[s.Name] = s.Value
		}
	}
	if len(inherited) > 0 {
		fmt.Fprintf(w, "cluster defaults %s\n", configText(inherited))
	}
	if t.Usage != nil {
		drawUsage(w, t)
	}
	fmt.Fprintln(w)
	drawLeases(w, t.Leases)
	if len(t.Compaction) > 0 {
		fmt.Fprintln(w, "\ncompaction of sealed segments:")
		drawCompaction(w, t.Compaction)
	}
	if len(t.Changing) > 0 {
		fmt.Fprintln(w, "\nranges with pending replica changes:")
		drawChanging(w, t.Changing)
	}
}

func drawCompaction(w io.Writer, ranges []adminapi.Compaction) {
	table(w, "RANGE UP-TO-OFFSET COMPACTED DIRTY SAVED NEXT-PASS", ranges, func(c adminapi.Compaction) row {
		return row{c.Range, c.CompactedTo, display.Size(c.CompactedBytes), display.Size(c.DirtyBytes),
			display.Size(c.SavedBytes), nextPass(c)}
	})
}

func nextPass(c adminapi.Compaction) string {
	switch {
	case c.Due:
		return fmt.Sprintf("now (%s)", c.Reason)
	case c.NextPass != nil:
		return fmt.Sprintf("%s (%s)", display.Moment(*c.NextPass), c.Reason)
	}
	return "when more data is sealed"
}

// aliasFlag returns a hidden flag that sets the same value as another.
func aliasFlag(of *pflag.Flag, name string) *pflag.Flag {
	return &pflag.Flag{Name: name, Value: of.Value, DefValue: of.DefValue, Hidden: true}
}

// addChoice adds a flag that takes one of some words, with its completion.
func addChoice[T ~string](cmd *cobra.Command, value *T, name, short, usage string, words ...string) {
	cmd.Flags().VarP(input.ChoiceFlag(value, words...), name, short, usage+": "+strings.Join(words, ", "))
	completeWords(cmd, name, words...)
}

// addRangeFlag adds --range, which topicAndRange reads.
func addRangeFlag(cmd *cobra.Command, usage string) {
	cmd.Flags().StringP("range", "p", "", usage+" (`N`), like TOPIC/N; also --partition")
}

// topicAndRange reads TOPIC[/N] and --range. The range is adminapi.AllRanges if neither names one.
func topicAndRange(cmd *cobra.Command, arg string) (topic string, index int32, _ error) {
	r, err := topicArg(input.Clean(arg))
	if err != nil || !cmd.Flags().Changed("range") {
		return r.Topic, r.Range, err
	}
	text := cmd.Flag("range").Value.String()
	n, err := input.Int(text)
	switch {
	case err != nil || n < 0 || n > math.MaxInt32:
		return "", 0, usagef("--range %q: want the number of one range, such as 0", text)
	case r.Range != adminapi.AllRanges && r.Range != int32(n):
		return "", 0, usagef("%s and --range %d name different ranges", arg, n)
	}
	return r.Topic, int32(n), nil
}
