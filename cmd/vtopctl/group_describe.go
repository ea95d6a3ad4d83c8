package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const lagHelp = `Lag is the number of offsets that the group can still read. Records that are deleted don't count. An assigned range
without a committed offset counts from its start. A question mark means that the leader of a range did not respond.`

func groupListCommand(o *options) *cobra.Command {
	order, topic := "name", ""
	cmd := &cobra.Command{
		Use: "list", Short: "List the consumer groups with their lag", Args: cobra.NoArgs,
		Long:    "Lists the consumer groups with their total lag.\n\n" + lagHelp,
		Example: "  vtopctl group list --sort lag\n  vtopctl group list --topic orders",
		RunE: func(cmd *cobra.Command, _ []string) error {
			groups, err := listGroups(o, cmd, topic)
			if err != nil {
				return err
			}
			for i, g := range groups {
				groups[i].Lag = display.TotalLag(g)
			}
			slices.SortFunc(groups, func(a, b adminapi.Group) int {
				if order == "lag" && a.Lag != b.Lag {
					return cmp.Compare(b.Lag, a.Lag)
				}
				return strings.Compare(a.Group, b.Group)
			})
			return o.print(cmd, groups, func(w io.Writer) { drawGroups(w, groups) })
		},
	}
	addSort(cmd, &order, "name", "lag")
	cmd.Flags().Var(input.TextFlag(&topic), "topic", "only the groups that read this topic, with their lag in it")
	return cmd
}

func listGroups(o *options, cmd *cobra.Command, topic string) ([]adminapi.Group, error) {
	if err := refuseEmpty(cmd, "topic"); err != nil {
		return nil, err
	} else if topic == "" {
		return call(o, cmd, adminapi.ListGroups, adminapi.None{})
	}
	return call(o, cmd, adminapi.ListTopicGroups, adminapi.TopicRequest{Topic: topic})
}

func drawGroups(w io.Writer, groups []adminapi.Group) {
	table(w, "GROUP KIND STATE EPOCH MEMBERS OFFSETS COORDINATOR LAG", groups, func(g adminapi.Group) row {
		return row{g.Group, g.Kind, g.State, g.Epoch, g.Members, g.Offsets, g.Coordinator, g.Lag}
	})
}

func groupDescribeCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use: "describe GROUP", Example: "  vtopctl group describe billing",
		Short: "Show a group's members and lag, what a rebalance waits for, and the records that it missed",
		Long: `Shows a group's members, assignments and lag. During a rebalance, it names the members that the group waits for. It
also lists the records that retention or a trim deleted before the group had read them.

For a share group, it shows the oldest unfinished record of each range: its offset, its age by its timestamp, how often it
was delivered, and the member that holds it. It also lists the records that were given up without a dead letter.

` + lagHelp,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			g, err := call(o, cmd, adminapi.GetGroup, adminapi.GroupRequest{ID: args[0]})
			if err != nil {
				return err
			}
			g.Lag = display.TotalLag(g.Group)
			return o.print(cmd, g, func(w io.Writer) { drawGroup(w, g) })
		},
	}
}

func drawGroup(w io.Writer, g *adminapi.GroupDetail) {
	fmt.Fprintf(w, "group %s (%s), %s, epoch %d, assignor %s\n", plain.Text(g.Group.Group), plain.Text(g.Kind),
		g.State, g.Epoch, orDash(plain.Text(g.Protocol)))
	fmt.Fprintf(w, "coordinator %s, slot %d, epoch %d\n", orDash(g.Coordinator), g.Slot, g.CoordinatorEpoch)
	fmt.Fprintf(w, "total lag %s\n", display.Number(g.Lag))
	if len(g.Config) > 0 {
		fmt.Fprintf(w, "settings %s\n", plain.Line(configText(g.Config)))
	}
	if g.Members == 0 {
		fmt.Fprintf(w, "empty since %s\n", display.Moment(g.EmptySince))
	}
	if len(g.AwaitedTopics) > 0 {
		fmt.Fprint(w, wrapped("", "begins at offset 0 if a deleted topic is created again: "+phrase.SomeOf(g.AwaitedTopics)))
	}
	for _, f := range g.Forecasts {
		fmt.Fprintf(w, "will lose unread records of %s in about %s (%s): %s\n", f.Topic, display.Seconds(f.LeftMS),
			f.Setting,
			plain.Line(f.Reason))
	}
	if g.Rebalance != nil {
		drawRebalance(w, g.Rebalance)
	}
	if len(g.MembersDetail) > 0 {
		fmt.Fprintln(w)
		table(w, "MEMBER INSTANCE CLIENT HOST EPOCH ASSIGNED REVOKING", g.MembersDetail, func(m adminapi.GroupMember) row {
			return row{m.ID, m.InstanceID, m.ClientID, m.ClientHost, m.Epoch, m.Assigned, m.Revoking}
		})
	}
	if len(g.CommittedDetail) > 0 && g.Kind == adminapi.KindShare {
		fmt.Fprintln(w)
		drawQueue(w, g.CommittedDetail)
	} else if len(g.CommittedDetail) > 0 {
		fmt.Fprintln(w)
		table(w, "RANGE OFFSET END LAG MEMBER COMMITTED", g.CommittedDetail, func(p adminapi.GroupOffset) row {
			offset := display.Number(p.Offset)
			if p.Offset < 0 {
				offset = "none"
			}
			return row{display.RangeName(p.Topic, p.Range), offset, p.HighWatermark, p.Lag, p.Member, p.CommittedAt}
		})
	}
	if len(g.Unread) > 0 {
		drawUnread(w, g)
	}
	if len(g.GivenUpDetail) > 0 {
		drawGivenUp(w, g)
	}
}

func drawGivenUp(w io.Writer, g *adminapi.GroupDetail) {
	fmt.Fprintf(w, "\ngiven up without a dead letter: %s\n", display.Counted(g.GivenUp, "record"))
	table(w, "RANGE OFFSETS RECORDS CAUSE", g.GivenUpDetail, func(s adminapi.GivenUpSpan) row {
		return row{display.RangeName(s.Topic, s.Range), queues.OffsetsOf(s), s.Records, s.Cause}
	})
	fmt.Fprint(w, wrapped("", "They are listed until they are deleted, or until vtopctl group offsets reset moves the "+
		"group in their range. A reset to an offset delivers all records from there on again."))
}

func drawRebalance(w io.Writer, r *adminapi.Rebalance) {
	fmt.Fprintf(w, "rebalancing since %s (%s)\n", display.Moment(r.Since), display.Seconds(r.LastedMS))
	for _, m := range r.WaitsFor {
		fmt.Fprint(w, wrapped("  ", fmt.Sprintf("waits for member %s (client %s on %s) to %s, for at most %s more",
			plain.Text(m.ID), orDash(plain.Text(m.ClientID)), plain.Text(strings.TrimPrefix(m.ClientHost, "/")), m.Step,
			display.Seconds(m.LeftMS))))
	}
}

func drawUnread(w io.Writer, g *adminapi.GroupDetail) {
	fmt.Fprintf(w, "\nnever read: %s, deleted before the group reached %s\n", display.Counted(g.NeverRead, "record"),
		phrase.Plural(g.NeverRead, "it", "them"))
	var listed int64
	table(w, "RANGE OFFSETS RECORDS CAUSE FIRST-DELETED LAST-DELETED", g.Unread, func(u adminapi.UnreadSpan) row {
		records := u.To - u.From - u.Empty
		listed += records
		return row{display.RangeName(u.Topic, u.Range), fmt.Sprintf("%d-%d", u.From, u.To-1), records, u.Cause, u.FirstAt,
			u.LastAt}
	})
	if listed < g.NeverRead {
		fmt.Fprintf(w, "older entries with %s are no longer listed\n", display.Counted(g.NeverRead-listed, "record"))
	}
}

// drawQueue lists the ranges of a share group, each with its oldest unfinished record.
func drawQueue(w io.Writer, offsets []adminapi.GroupOffset) {
	table(w, "RANGE END LAG IN-PROGRESS OLDEST AGE DELIVERIES HELD-BY", offsets, func(p adminapi.GroupOffset) row {
		name, u := display.RangeName(p.Topic, p.Range), p.Oldest
		switch {
		case p.Offset < 0:
			return row{name, p.HighWatermark, p.Lag, "", "not begun", "", "", ""}
		case u == nil && p.Lag == 0:
			return row{name, p.HighWatermark, p.Lag, 0, "", "", "", ""}
		case u == nil:
			return row{name, p.HighWatermark, p.Lag, "?", p.Offset, "?", "?", "?"}
		}
		return row{name, p.HighWatermark, p.Lag, u.InProgress, p.Offset, display.Age(u, time.Now()), u.Deliveries,
			display.HeldBy(u)}
	})
}

// refuseLosingBacklog refuses to delete the progress of a share group in some ranges, if dead letters are due there, or
// if its members would then begin at their ends, and skip records. A group that cannot be described is left to the
// deletion, which reports why.
func refuseLosingBacklog(o *options, cmd *cobra.Command, id string, in adminapi.RangeRequest, force bool) error {
	if force {
		return nil
	}
	g, err := call(o, cmd, adminapi.GetGroup, adminapi.GroupRequest{ID: id})
	if err != nil || g.Kind != adminapi.KindShare || g.Members > 0 {
		return nil //nolint:nilerr // see above
	}
	ranges := slices.DeleteFunc(g.CommittedDetail, func(p adminapi.GroupOffset) bool {
		return in.Topic != "" && (in.Topic != p.Topic || in.Range != adminapi.AllRanges && in.Range != p.Range)
	})
	if loss := queues.BacklogLoss(g.Config, ranges); loss != "" {
		return exitf(exitRefused, "%s: nothing was changed; use --force to delete it anyway", loss)
	}
	return nil
}

const forceBacklogHelp = "also if a share group would then skip unfinished records, or drop dead letters"
