package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/deletion"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func defaultsCommand(o *options) *cobra.Command {
	describe := showCommand(o, "describe", "Show the default of each topic setting, and its source",
		adminapi.ListDefaults, drawDefaults)
	describe.Aliases = []string{"list"}
	return parentCommand("defaults", "Show and change the cluster's defaults for topic settings", describe,
		defaultsAlterCommand(o))
}

func drawDefaults(w io.Writer, settings []adminapi.Setting) {
	table(w, "SETTING VALUE SOURCE BROKER-NAME", settings, func(s adminapi.Setting) row {
		return row{s.Name, orDash(s.Value), s.Source, s.BrokerName}
	})
}

func defaultsAlterCommand(o *options) *cobra.Command {
	var flags configureFlags
	cmd := &cobra.Command{
		Use:   "alter",
		Short: "Change defaults, for new and existing topics",
		Long: `Changes the value of a setting for every topic that has none of its own, including existing topics. Name a
setting as for a topic (retention.ms) or as for a Kafka broker (log.retention.ms). Either all changes are applied or
none.

If the change deletes stored records, the command says how many. You must then type "defaults" on a terminal, or pass
--yes.

Exit codes:
  0    the defaults have changed
  2    usage error, invalid setting, no confirmation, an upgrade is not finalized, or no response
  130  interrupted`,
		Example: `  vtopctl defaults alter --config retention.ms=-1 --config max.message.bytes=8MiB
  vtopctl defaults alter --delete-config retention.ms --dry-run`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return notStarted(flags.alterDefaults(o, cmd)) },
	}
	flags.bind(cmd)
	return cmd
}

func (f *configureFlags) defaultsRequest() (req adminapi.DefaultsRequest, err error) {
	if !f.given() {
		return req, usagef("nothing to change: use --config NAME=VALUE or --delete-config NAME")
	}
	for _, name := range f.unset {
		req.Delete = append(req.Delete, defaults.TopicName(input.Clean(name)))
	}
	if req.Set, err = input.RenamedSettings(f.set, defaults.TopicName); err != nil {
		return req, usagef("--config %w", err)
	}
	return req, nil
}

func (f *configureFlags) alterDefaults(o *options, cmd *cobra.Command) error {
	req, err := f.defaultsRequest()
	if err != nil {
		return err
	}
	node, err := o.client(cmd.Context())
	if err != nil {
		return err
	}
	req.DryRun = true
	if _, err := adminapi.AlterDefaults.Call(cmd.Context(), node, req); err != nil {
		return err
	}
	warnOfDefaults(cmd.ErrOrStderr(), req.Set)
	previews, err := deletion.PredictDefaults(cmd.Context(), node, req)
	switch {
	case cmd.Context().Err() != nil:
		return exitf(exitInterrupted, "interrupted: nothing was changed")
	case err != nil:
		return err
	case f.dryRun:
		return o.printDeletions(cmd, previews)
	case slices.ContainsFunc(previews, (*deletion.Preview).Deletes):
		o.nameCluster(loses)
	}
	if err := f.confirmDeletions(cmd, previews); err != nil {
		return err
	}
	req.DryRun = false
	return show(o, cmd, adminapi.AlterDefaults, req, func(w io.Writer, all []adminapi.Setting) {
		drawDefaults(w, slices.DeleteFunc(all, func(s adminapi.Setting) bool {
			_, set := req.Set[s.Name]
			return !set && !slices.Contains(req.Delete, s.Name)
		}))
	})
}

// warnOfDefaults names values that are valid, but probably not meant.
func warnOfDefaults(w io.Writer, set map[string]string) {
	if limit := topicconfig.ParseProduce(set).MaxBatch; limit < 1<<10 {
		fmt.Fprintf(w, "warning: max.message.bytes=%d is in bytes and refuses most writes; add a unit, as in 8MiB\n", limit)
	}
	if name := topicconfig.MinInsyncReplicas; set[name] != "" {
		fmt.Fprintf(w, "warning: %s has no effect: a write always needs a majority of the replicas\n", name)
	}
}

// confirmDeletions shows the loss of the first topics and the total, and requires consent.
func (f *configureFlags) confirmDeletions(cmd *cobra.Command, previews []*deletion.Preview) error {
	const shown = 5
	var records int64
	for i, p := range previews {
		if records += p.Expired.Records + p.Oversize.Records + p.Compactable.Records; i < shown {
			drawDeletion(cmd.ErrOrStderr(), "warning: ", p)
		}
	}
	if len(previews) > shown {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s affected, with %s counted; --dry-run lists all\n",
			phrase.CountedAs(len(previews), "topic is", "topics are"), display.Counted(records, "record"))
	}
	if !slices.ContainsFunc(previews, (*deletion.Preview).Deletes) || f.yes {
		return nil
	}
	return requireConsent(cmd, "defaults")
}

// printDeletions is printDeletion for the topics that lose records.
func (o *options) printDeletions(cmd *cobra.Command, previews []*deletion.Preview) error {
	err := o.print(cmd, previews, func(w io.Writer) {
		for _, p := range previews {
			drawDeletion(w, "", p)
		}
		if len(previews) == 0 {
			drawDeletion(w, "", &deletion.Preview{})
		}
		fmt.Fprintln(w, "nothing was changed (--dry-run)")
	})
	if err == nil && slices.ContainsFunc(previews, func(p *deletion.Preview) bool { return p.LossUnknown != "" }) {
		return errIncompleteDryRun
	}
	return err
}
