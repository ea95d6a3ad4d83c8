package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func leaseCommand(o *options) *cobra.Command {
	return parentCommand("lease", "Show and move the leadership of ranges",
		leaseListCommand(o), leaseShowCommand(o), leaseTransferCommand(o))
}

func leaseListCommand(o *options) *cobra.Command {
	var filter leaseFilter
	cmd := &cobra.Command{
		Use:   "list [TOPIC]",
		Short: "List the leader, offsets and replicas of each range",
		Long: `Lists the ranges of all topics, or of one: the leader (the lease holder) and its epoch, the committed floor,
the high watermark, the log end and start, and the replicas with their lag. Records below the floor are permanently
committed. A question mark is an offset that is not known.`,
		Example: "  vtopctl lease list --unavailable\n  vtopctl lease list orders --node n2",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			leases, err := call(o, cmd, adminapi.ListLeases, adminapi.OfTopic{Topic: strings.Join(args, "")})
			if err != nil {
				return err
			}
			leases = slices.DeleteFunc(leases, filter.excludes)
			if len(leases) == 0 && filter.node != "" {
				if err := requireNode(o, cmd, filter.node); err != nil {
					return err
				}
			}
			return o.print(cmd, leases, func(w io.Writer) { drawLeases(w, leases) })
		},
	}
	cmd.Flags().BoolVar(&filter.unavailable, "unavailable", false, "list only ranges that take no writes")
	cmd.Flags().StringVar(&filter.node, "node", "", "list only ranges that have a replica on this node")
	return cmd
}

// leaseFilter holds the flags of lease list. A range must match all of them.
type leaseFilter struct {
	unavailable bool
	node        string
}

func (f leaseFilter) excludes(l adminapi.Lease) bool {
	if f.unavailable && display.LeaseState(l) == "serving" {
		return true
	}
	return f.node != "" && !slices.ContainsFunc(l.Replicas, func(r adminapi.Replica) bool { return r.Node == f.node })
}

// requireNode fails for an unknown node, so that a typo does not look like a node without problems.
func requireNode(o *options, cmd *cobra.Command, name string) error {
	nodes, err := call(o, cmd, adminapi.ListNodes, adminapi.None{})
	if err != nil || slices.ContainsFunc(nodes, func(n adminapi.Node) bool { return n.Name == name }) {
		return err
	}
	return adminapi.Errorf(adminapi.CodeNotFound, "node %q not found", name).WithHint("vtopctl node list shows the nodes")
}

func drawLeases(w io.Writer, leases []adminapi.Lease) {
	table(w, "RANGE HOLDER EPOCH FLOOR HIGH-WATERMARK LOG-END LOG-START REPLICAS STATE", leases,
		func(l adminapi.Lease) row {
			return row{display.RangeName(l.Topic, l.Range), l.Holder, l.Epoch, l.Floor, l.HighWatermark, l.LogEnd, l.LogStart,
				display.ReplicasText(l.Replicas), display.LeaseState(l)}
		})
}

func leaseShowCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:     "show TOPIC[/N]",
		Short:   "Show the lease, replicas and history of one range, or of all ranges of a topic",
		Example: "  vtopctl lease show orders/0\n  vtopctl lease show orders",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] != "" && !strings.Contains(args[0], "/") {
				return show(o, cmd, adminapi.GetTopicLeases, adminapi.TopicRequest{Topic: args[0]}, drawTopicLeases)
			}
			r, err := rangeArg(args[0])
			if err != nil {
				return err
			}
			return show(o, cmd, adminapi.GetLease, r, drawLease)
		},
	}
}

func drawTopicLeases(w io.Writer, leases []*adminapi.LeaseDetail) {
	for i, l := range leases {
		if i > 0 {
			fmt.Fprint(w, "\n---\n\n")
		}
		drawLease(w, l)
	}
}

func drawLease(w io.Writer, l *adminapi.LeaseDetail) {
	fmt.Fprintf(w, "range           %s/%d (topic id %s)\n", l.Topic, l.Range, l.TopicID)
	state := display.LeaseState(l.Lease)
	fmt.Fprint(w, wrapped("state           ", state))
	if !strings.Contains(state, l.Reason) {
		fmt.Fprint(w, wrapped("reason          ", l.Reason))
	}
	fmt.Fprintf(w, "holder          %s (incarnation %d)\n", orDash(l.Holder), l.Incarnation)
	fmt.Fprint(w, wrapped("epoch           ", fmt.Sprintf("%d, since %s: %s", l.Epoch, display.Moment(l.Since),
		orDash(l.Why))))
	fmt.Fprintf(w, "time left       %s by the holder's clock\n", milliseconds(l.TimeLeftMS))
	fmt.Fprintf(w, "committed floor %s\nhigh watermark  %s\nlog end         %s\nlog start       %s\n\n",
		display.Number(l.Floor), display.Number(l.HighWatermark), display.Number(l.LogEnd), display.Number(l.LogStart))
	table(w, "NODE REPLICA ROLE STATE LOG-END DURABLE-END LAG REASON", l.Replicas, func(r adminapi.Replica) row {
		return row{r.Node, r.ReplicaID, r.Role, r.State, r.LogEnd, r.DurableEnd, r.Lag, r.Reason}
	})
	for _, loss := range l.Losses {
		fmt.Fprintf(w, "\nLOST [%d, %d) at %s, of which [%d, %d) was promised: recovered from %s alone, after epoch %d: %s\n",
			loss.From, loss.To, display.Moment(loss.At), loss.From, max(loss.From, loss.Floor), loss.Kept, loss.Epoch,
			loss.Reason)
	}
	for _, g := range l.Gaps {
		fmt.Fprintf(w, "\nGAP [%d, %d): these offsets have no records\n", g.From, g.To)
	}
	fmt.Fprintln(w, "\nepoch table:")
	table(w, "EPOCH START", l.Epochs, func(e adminapi.EpochStart) row { return row{e.Epoch, e.Start} })
	fmt.Fprintln(w, "\nlast changes, newest first:")
	table(w, "AT EPOCH HOLDER START WHY", l.Changes, func(c adminapi.LeaseChange) row {
		return row{c.At, c.Epoch, c.Holder, c.Start, c.Why}
	})
}

func leaseTransferCommand(o *options) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:   "transfer TOPIC/N --to NODE",
		Short: "Move a lease to another voter",
		Long: "Move a lease to another voter. If that voter lags, the command first gives it up to five seconds to\n" +
			"catch up. It then moves the lease in any case, and writes wait until the voter has all records.",
		Example: "  vtopctl lease transfer orders/0 --to n2",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := rangeArg(args[0])
			if err != nil {
				return err
			}
			return show(o, cmd, adminapi.TransferLease, adminapi.TransferRequest{RangeRequest: r, To: to},
				func(w io.Writer, l *adminapi.LeaseDetail) {
					fmt.Fprintf(w, "%s is led by %s under epoch %d (%s)\n", args[0], l.Holder, l.Epoch, l.State)
				})
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "node to move the lease to; it must have a voting replica of the range")
	cobra.CheckErr(cmd.MarkFlagRequired("to"))
	return cmd
}
