package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func rangeCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{Use: "range", Short: "The way out for a range that lost its majority"}
	cmd.AddCommand(rangeRecoverCommand(o))
	return cmd
}

func rangeRecoverCommand(o *options) *cobra.Command {
	var req adminapi.RecoverRequest
	var confirm string
	cmd := &cobra.Command{
		Use:   "recover TOPIC/N --from NODE --accept-data-loss",
		Short: "Go on from one replica, when a majority of the voters is gone for good",
		Long: `Makes one replica the only voter of a range whose majority will never come back. Records that it does not have are lost
for ever, acknowledged or not; which offsets those are is listed first and recorded in the range's history.

While there is hope for the others, bring them back instead: a range that waits has lost nothing.

  vtopctl range recover orders/0 --from n3 --dry-run             what would be lost; changes nothing
  vtopctl range recover orders/0 --from n3 --accept-data-loss    do it
  vtopctl range recover orders/0 --from n3 --empty --dry-run     when no replica is left at all: start again with an empty one

The name of the range has to be typed again, after the plan is shown; --confirm TOPIC/N answers in advance, and is
needed where there is no terminal. What is carried out is the plan that was shown: if the range has changed since, it is refused.

Exit code 0 done (or, with --dry-run, the plan could be made), 2 wrong usage, not confirmed, or no answer, 3 refused.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := rangeArg(args[0])
			if err != nil {
				return err
			}
			if !req.DryRun && !req.AcceptDataLoss {
				return usagef("records would be lost for ever: look at it with --dry-run first, then say --accept-data-loss")
			}
			if confirm != "" && confirm != args[0] {
				return usagef("--confirm %s is not %s: nothing was changed", confirm, args[0])
			}
			c, err := o.client(cmd.Context())
			if err != nil {
				return err
			}
			req.RangeRequest = r
			plan, err := adminapi.RecoverRange.Call(cmd.Context(), c,
				adminapi.RecoverRequest{RangeRequest: r, From: req.From, Empty: req.Empty, DryRun: true})
			if err != nil {
				return notStarted(err)
			}
			if req.DryRun {
				return o.print(cmd, plan, func(w io.Writer) { drawRecover(w, plan) })
			}
			if confirm == "" {
				drawRecover(cmd.ErrOrStderr(), plan)
				if err := confirmRecovery(cmd, args[0]); err != nil {
					return err
				}
			}
			req.ConfigVersion = plan.ConfigVersion
			done, err := adminapi.RecoverRange.Call(cmd.Context(), c, req)
			if err != nil {
				return notStarted(err)
			}
			return o.print(cmd, done, func(w io.Writer) { drawRecover(w, done) })
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.From, "from", "", "node whose replica is to be the only one: the one that has most")
	f.BoolVar(&req.AcceptDataLoss, "accept-data-loss", false, "records that this replica does not have are lost for ever")
	f.BoolVar(&req.Empty, "empty", false,
		"no replica is left: give up every record, and continue with an empty replica on --from")
	f.BoolVar(&req.DryRun, "dry-run", false, "list what would be lost, and change nothing")
	f.StringVar(&confirm, "confirm", "", "the name of the range, in place of typing it")
	if err := cmd.MarkFlagRequired("from"); err != nil {
		panic(err)
	}
	return cmd
}

// confirmRecovery asks for the name of the range. Without a terminal it fails.
func confirmRecovery(cmd *cobra.Command, name string) error {
	if !terminal(cmd.InOrStdin()) {
		return usagef("can't ask for confirmation without a terminal: nothing was changed; add --confirm %s", name)
	}
	return confirmByName(cmd, name)
}

func drawRecover(w io.Writer, p *adminapi.RecoverPlan) {
	if p.Applied {
		fmt.Fprintf(w, "%s goes on from the replica of %s alone, from epoch %d on\n", p.Range, p.From, p.Epoch)
	} else {
		fmt.Fprintf(w, "%s would go on from the replica of %s alone\n", p.Range, p.From)
	}
	fmt.Fprintf(w, "  it has [%s, %s); everything below %s was promised\n", number(p.LogStart), number(p.KeepEnd),
		number(p.Floor))
	for _, l := range p.Lost {
		what := "may have been acknowledged; nobody is left who knows"
		if l.Promised {
			what = "acknowledged, and promised for ever"
		}
		fmt.Fprintf(w, "  lost: [%s, %s), %s\n", number(l.From), number(l.To), what)
	}
	if len(p.Lost) == 0 {
		fmt.Fprintln(w, "  lost: nothing that is known of")
	}
	table(w, "VOTER REPLICA ALIVE STATE LOG-END REASON", p.Voters, func(v adminapi.RecoverVoter) row {
		return row{v.Node, v.ReplicaID, v.Alive, v.State, v.LogEnd, v.Reason}
	})
	drawReasons(w, "beware:", p.Warnings)
	if p.Applied {
		fmt.Fprintf(w, "give it its copies back: vtopctl repair %s --node NODE\n", p.Range)
	}
}
