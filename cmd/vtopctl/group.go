package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func groupCommand(o *options) *cobra.Command {
	return parentCommand("group", "List, describe and delete consumer groups, and set their offsets",
		showCommand(o, "list", "List the consumer groups", adminapi.ListGroups, drawGroups),
		groupDescribeCommand(o), groupDeleteCommand(o), groupOffsetsCommand(o))
}

func drawGroups(w io.Writer, groups []adminapi.Group) {
	table(w, "GROUP KIND STATE EPOCH MEMBERS OFFSETS COORDINATOR", groups, func(g adminapi.Group) row {
		return row{visible(g.Group), g.Kind, g.State, g.Epoch, g.Members, g.Offsets, g.Coordinator}
	})
}

func groupDescribeCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "describe GROUP",
		Short: "Show a group's members, assignments and lag",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return show(o, cmd, adminapi.GetGroup, adminapi.GroupRequest{ID: args[0]}, drawGroup)
		},
	}
}

func drawGroup(w io.Writer, g *adminapi.GroupDetail) {
	fmt.Fprintf(w, "group %s (%s), %s, epoch %d, assignor %s\n", visible(g.Group.Group), g.Kind, g.State, g.Epoch,
		orDash(g.Protocol))
	fmt.Fprintf(w, "coordinator %s, slot %d, epoch %d\n", orDash(g.Coordinator), g.Slot, g.CoordinatorEpoch)
	if g.Members == 0 {
		fmt.Fprintf(w, "empty since %s\n", moment(g.EmptySince))
	}
	if len(g.MembersDetail) > 0 {
		fmt.Fprintln(w)
		table(w, "MEMBER INSTANCE CLIENT HOST EPOCH ASSIGNED REVOKING", g.MembersDetail, func(m adminapi.GroupMember) row {
			return row{visible(m.ID), visible(m.InstanceID), visible(m.ClientID), visible(m.ClientHost), m.Epoch, m.Assigned,
				m.Revoking}
		})
	}
	if len(g.CommittedDetail) > 0 {
		fmt.Fprintln(w)
		table(w, "RANGE OFFSET END LAG MEMBER COMMITTED", g.CommittedDetail, func(p adminapi.GroupOffset) row {
			return row{rangeName(p.Topic, p.Range), p.Offset, p.HighWatermark, p.Lag, visible(p.Member), p.CommittedAt}
		})
	}
}

// visible quotes a client-supplied string if it contains control characters, which a terminal would interpret.
func visible(s string) string {
	for _, r := range s {
		if !strconv.IsPrint(r) {
			return strconv.Quote(s)
		}
	}
	return s
}

func groupDeleteCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "delete GROUP",
		Short: "Delete a group that has no members, and its offsets",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := call(o, cmd, adminapi.DeleteGroup, adminapi.GroupRequest{ID: args[0]}); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "group %s deleted\n", visible(args[0]))
			return nil
		},
	}
}

func groupOffsetsCommand(o *options) *cobra.Command {
	return parentCommand("offsets", "Set the committed offsets of a group", groupOffsetsResetCommand(o))
}

func groupOffsetsResetCommand(o *options) *cobra.Command {
	var to string
	var req adminapi.ResetRequest
	cmd := &cobra.Command{
		Use:   "reset GROUP TOPIC[/N]",
		Short: "Reset the committed offsets of a group that has no members",
		Long: `Resets the committed offsets of a group that has no members, for one range or for all ranges of a topic.

A time selects the first record whose timestamp is that time or later, or the end of the range if no such record exists.
Write it with a time zone (RFC 3339), or relative to this machine's clock: -90s, -15m, -1h30m, -7d. Producers set the
timestamps, unless the topic has message.timestamp.type=LogAppendTime.`,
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
			if err := resetTo(&req, to, time.Now()); err != nil {
				return err
			}
			return show(o, cmd, adminapi.ResetOffsets, req, func(w io.Writer, resets []adminapi.OffsetReset) {
				table(w, "RANGE BEFORE AFTER", resets, func(r adminapi.OffsetReset) row {
					return row{rangeName(r.Topic, r.Range), r.Before, r.After}
				})
				if req.DryRun {
					fmt.Fprintln(w, "nothing was changed (--dry-run)")
				}
			})
		},
	}
	cmd.Flags().StringVar(&to, "to", "",
		"earliest, latest, an offset (clamped to the log), a time (2026-02-14T08:00:00Z), or a relative time (-1h)")
	completeFlag(cmd, "to", cobra.FixedCompletions([]string{adminapi.ToEarliest, adminapi.ToLatest},
		cobra.ShellCompDirectiveNoFileComp))
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show the new offsets without changing them")
	return cmd
}

// resetTo parses the value of --to. Relative times count back from now.
func resetTo(req *adminapi.ResetRequest, to string, now time.Time) error {
	switch to {
	case adminapi.ToEarliest, adminapi.ToLatest:
		req.To = to
		return nil
	}
	if offset, err := strconv.ParseInt(to, 10, 64); err == nil && offset >= 0 {
		req.To, req.Offset = adminapi.ToOffset, offset
		return nil
	}
	at, err := time.Parse(time.RFC3339, to)
	if err != nil {
		ago, ok := howLongAgo(to)
		if !ok {
			return usagef("--to %q: want earliest, latest, an offset from 0, a time with its zone such as "+
				"2026-02-14T08:00:00Z, or how long ago, such as -1h or -7d", to)
		}
		at = now.Add(-ago)
	}
	if at.UnixMilli() < 0 {
		return usagef("--to %q: it is before 1970", to)
	}
	req.To, req.Time = adminapi.ToTime, at.UTC()
	return nil
}

// howLongAgo reads -1h, -1h30m and, since Go has no days, -7d.
func howLongAgo(text string) (time.Duration, bool) {
	text, ok := strings.CutPrefix(text, "-")
	if !ok || text == "" || text[0] < '0' || text[0] > '9' {
		return 0, false
	}
	if days, ok := strings.CutSuffix(text, "d"); ok {
		n, err := strconv.ParseUint(days, 10, 16)
		return time.Duration(n) * 24 * time.Hour, err == nil
	}
	d, err := time.ParseDuration(text)
	return d, err == nil
}
