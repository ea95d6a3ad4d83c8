package main

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func groupCommand(o *options) *cobra.Command {
	return parentCommand("group", "Inspect and change consumer groups, and the share groups of queues",
		groupListCommand(o), groupDescribeCommand(o), groupAlterCommand(o), groupDeleteCommand(o), groupOffsetsCommand(o))
}

func groupOffsetsCommand(o *options) *cobra.Command {
	return parentCommand("offsets", "Set or delete the committed offsets of a group", groupOffsetsResetCommand(o),
		groupOffsetsDeleteCommand(o))
}

func groupOffsetsDeleteCommand(o *options) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "delete GROUP TOPIC[/N]",
		Short: "Delete the committed offsets of a topic that a group no longer reads",
		Long: `Deletes the committed offsets of one range or of all ranges of a topic, and prints them. The group may be
running, but none of its members may subscribe to the topic. If it reads the topic again, it starts where its
auto.offset.reset says. A share group must have no members.`,
		Example: "  vtopctl group offsets delete billing old-orders",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := topicArg(args[1])
			if err != nil {
				return err
			}
			if err := refuseLosingBacklog(o, cmd, args[0], r, force); err != nil {
				return err
			}
			req := adminapi.DeleteOffsetsRequest{Group: args[0], Topic: r.Topic, Range: r.Range}
			return show(o, cmd, adminapi.DeleteOffsets, req, func(w io.Writer, deleted []adminapi.OffsetReset) {
				table(w, "RANGE DELETED-OFFSET", deleted,
					func(r adminapi.OffsetReset) row { return row{display.RangeName(r.Topic, r.Range), r.Before} })
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, forceBacklogHelp)
	return cmd
}

func groupOffsetsResetCommand(o *options) *cobra.Command {
	var to string
	var force bool
	var req adminapi.ResetRequest
	cmd := &cobra.Command{
		Use:   "reset GROUP TOPIC[/N]",
		Short: "Reset the committed offsets of a group that has no members",
		Long: `Resets the committed offsets of a group that has no members, for one range or for all ranges of a topic. A share
group gets every record from the new offset on, also those that it has finished.

A time selects the first record whose timestamp is that time or later, or the end of the range if no such record exists.
Write it with a time zone (RFC 3339), as @ and milliseconds since 1970, or relative to this machine's clock: -90s,
-1h30m, -7d. Producers set the timestamps, unless the topic has message.timestamp.type=LogAppendTime.

A time in the future is refused, and so is an offset that none of the ranges has reached. In a shorter range, an offset
selects the end. A warning says how many unread offsets the group skips.`,
		Example: `  vtopctl group offsets reset billing orders --to earliest --dry-run
  vtopctl group offsets reset billing orders/3 --to 1200
  vtopctl group offsets reset billing orders --to 2026-02-14T08:00:00Z
  vtopctl group offsets reset billing orders --to -1h`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := topicArg(args[1])
			if err != nil {
				return err
			}
			req.Group, req.Topic, req.Range = args[0], r.Topic, r.Range
			if err := records.ParseReset(&req, to, time.Now()); err != nil {
				return err
			}
			nodes, err := o.fleet()
			if err != nil {
				return err
			}
			resets, err := display.DryReset(cmd.Context(), nodes, req, to)
			if err == nil && !req.DryRun {
				if loss := display.DroppingLetters(adminapi.ResetRequest{DryRun: true}, resets); loss != "" && !force {
					return exitf(exitRefused, "%s: nothing was changed. vtopctl group describe says what the letters wait "+
						"for, and --force drops them", loss)
				}
				resets, err = call(o, cmd, adminapi.ResetOffsets, req)
			}
			if err != nil {
				return err
			}
			for _, text := range []string{display.Clamping(req, resets), display.Skipping(cmd.Context(), nodes, req, resets),
				display.DroppingLetters(req, resets), display.LeavingRanges(cmd.Context(), nodes, req, resets)} {
				if text != "" {
					warnf(cmd, "%s", text)
				}
			}
			return o.print(cmd, resets, func(w io.Writer) {
				table(w, "RANGE BEFORE AFTER", resets, func(r adminapi.OffsetReset) row {
					return row{display.RangeName(r.Topic, r.Range), r.Before, r.After}
				})
				if req.DryRun {
					fmt.Fprintln(w, "nothing was changed (--dry-run)")
				}
			})
		},
	}
	cmd.Flags().StringVar(&to, "to", "",
		"earliest, latest, an offset, a time (2026-02-14T08:00:00Z), or a relative time (-1h)")
	completeFlag(cmd, "to", cobra.FixedCompletions([]string{adminapi.ToEarliest, adminapi.ToLatest},
		cobra.ShellCompDirectiveNoFileComp))
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show the new offsets without changing them")
	cmd.Flags().BoolVar(&force, "force", false, "reset a share group although dead letters are not written yet")
	return cmd
}

func groupAlterCommand(o *options) *cobra.Command {
	var req adminapi.ConfigureGroupRequest
	var set []string
	cmd := &cobra.Command{
		Use: "alter GROUP", Short: "Change the settings of a group", Args: cobra.ExactArgs(1),
		Long: `Changes the settings of a group, also before it exists. Either all changes are applied or none. The names and the
values are Kafka's.

Exit codes: 0 success, 2 usage error, invalid setting or no response, 3 refused.`,
		Example: `  vtopctl group alter workers --config share.auto.offset.reset=earliest
  vtopctl topic create dlq.jobs --config errors.deadletterqueue.group.enable=true
  vtopctl group alter workers --config errors.deadletterqueue.topic.name=dlq.jobs
  vtopctl group alter workers --delete-config share.delivery.count.limit`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(set)+len(req.Delete) == 0 {
				return usagef("nothing to change: use --config NAME=VALUE or --delete-config NAME")
			}
			if req.Set, err = parseSettings(set); err != nil {
				return err
			}
			req.Group = args[0]
			return notStarted(show(o, cmd, adminapi.ConfigureGroup, req, func(w io.Writer, g *adminapi.GroupSettings) {
				fmt.Fprintf(w, "group %s: %s\n", plain.Text(g.Group),
					cmp.Or(plain.Line(configText(g.Config)), "all settings have their defaults"))
				for _, note := range g.Notes {
					warnf(cmd, "%s", note)
				}
			}))
		},
	}
	cmd.Flags().StringArrayVar(&set, "config", nil, "setting as NAME=VALUE; may be repeated")
	cmd.Flags().StringSliceVar(&req.Delete, "delete-config", nil, "setting to reset to its default; may be repeated")
	return cmd
}
