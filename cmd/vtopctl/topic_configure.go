package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/deletion"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// configureFlags are the flags with which topic alter changes settings.
type configureFlags struct {
	set, unset  []string
	yes, dryRun bool
}

func (f *configureFlags) bind(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.set, "config", nil, settingHelp)
	cmd.Flags().StringSliceVar(&f.unset, "delete-config", nil, "setting to reset to its default; may be repeated")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what the new settings would delete")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "don't ask for confirmation")
}

func (f *configureFlags) given() bool { return len(f.set)+len(f.unset) > 0 }

func (f *configureFlags) run(o *options, cmd *cobra.Command, topic adminapi.TopicRequest) error {
	if cmd.Flags().Changed("replicas") {
		return usagef("settings and --replicas can't be changed in one step: run two commands")
	}
	settings, err := parseSettings(f.set)
	if err != nil {
		return err
	}
	node, err := o.client(cmd.Context())
	if err != nil {
		return notStarted(err)
	}
	req := adminapi.ConfigureTopicRequest{TopicRequest: topic, Set: settings, Delete: f.unset}
	preview := deletion.Predict(cmd.Context(), node, req)
	deletes := preview.Deletes() && preview.Refusal == nil && !f.dryRun
	if deletes {
		o.nameCluster(loses)
	}
	asks := deletes && !f.yes
	switch {
	case cmd.Context().Err() != nil:
		return exitf(exitInterrupted, "interrupted: nothing was changed")
	case preview.Conflicts:
		return usagef("%w", preview.Refusal)
	case f.dryRun:
		return o.printDeletion(cmd, preview)
	case asks:
		drawDeletion(cmd.ErrOrStderr(), "", preview)
		if err := requireConsent(cmd, req.Topic); err != nil {
			return err
		}
	}
	t, err := call(o, cmd, adminapi.ConfigureTopic, req)
	if mayBeApplied := err == nil || fleet.HasCode(err,
		adminapi.CodeTimeout); mayBeApplied && (preview.Deletes() || preview.FreesTooLittle()) && !asks {
		drawDeletion(cmd.ErrOrStderr(), "warning: ", preview)
	}
	if err != nil {
		return notStarted(err)
	}
	warnOfMinimum(cmd, settings, t.ReplicationFactor)
	if t.SourceCluster != "" {
		warnf(cmd, "topic %s is imported: whatever its settings, it deletes only the records that its source does", t.Name)
	}
	return o.print(cmd, t, func(w io.Writer) {
		fmt.Fprintf(w, "topic %s: %s\n", t.Name, cmp.Or(configText(t.Config), "all settings have their defaults"))
	})
}

// warnOfMinimum warns if the settings of a topic have a min.insync.replicas that the majority overrides.
func warnOfMinimum(cmd *cobra.Command, settings map[string]string, replicas int) {
	if (defaults.Layers{Topic: settings, Replicas: replicas}).MinimumBelowMajority() {
		warnf(cmd, "%s %s", topicconfig.MinInsyncReplicas, defaults.MajorityApplies)
	}
}

var errIncompleteDryRun = usagef("the dry run is incomplete: see vtopctl status")

// printDeletion prints the result of a dry run, which fails if the amount is not known.
func (o *options) printDeletion(cmd *cobra.Command, p *deletion.Preview) error {
	if p.Refusal != nil {
		return usagef("%w", p.Refusal)
	}
	err := o.print(cmd, p, func(w io.Writer) {
		drawDeletion(w, "", p)
		fmt.Fprintln(w, "nothing was changed (--dry-run)")
	})
	if err == nil && p.LossUnknown != "" {
		return errIncompleteDryRun
	}
	return err
}

func drawDeletion(w io.Writer, prefix string, p *deletion.Preview) {
	for _, line := range display.Deletion(p) {
		fmt.Fprintln(w, prefix+plain.Line(line))
	}
}
