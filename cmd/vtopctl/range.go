package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func rangeCommand(o *options) *cobra.Command {
	return parentCommand("range", "Recover a range that has lost its majority", rangeRecoverCommand(o))
}

const rangeRecoverHelp = `Makes one replica the only voter of a range that has permanently lost its majority. Records that this replica lacks are
lost, even if they were acknowledged. The command lists their offsets first, and stores them in the range's history.

The replica may be a lost one. The range then continues with its records up to the first missing or damaged one, at
their offsets. The node sets the rest aside. New records begin after a gap, so that no offset gets a second record.

If you can bring the other replicas back, do that instead: a range loses nothing while it waits.

  vtopctl range recover orders/0 --dry-run                       name the longest replica, and what would be lost
  vtopctl range recover orders/0 --from n3 --dry-run             the same for another replica
  vtopctl range recover orders/0 --from n3 --accept-data-loss    recover
  vtopctl range recover orders/0 --from n3 --empty --dry-run     if no replica is left: continue with an empty one

After you have seen the plan, type the range's name to confirm it. Without a terminal, pass --confirm TOPIC/N. If the
range has changed since the plan was made, the recovery is refused.

Exit codes: 0 recovered (with --dry-run: plan shown), 2 usage error, not confirmed or no response, 3 refused.`

func rangeRecoverCommand(o *options) *cobra.Command {
	var req adminapi.RecoverRequest
	var confirm string
	cmd := &cobra.Command{
		Use:   "recover TOPIC/N --from NODE --accept-data-loss",
		Short: "Continue from one replica after permanently losing a majority of the voters",
		Long:  rangeRecoverHelp,
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := rangeArg(args[0])
			if err != nil {
				return err
			}
			if req.From == "" && (req.Empty || !req.DryRun) {
				return usagef(`required flag(s) "from" not set: a dry run without it names the longest replica`)
			}
			if !req.DryRun && !req.AcceptDataLoss {
				return usagef("a recovery can lose records permanently: check with --dry-run first, then add --accept-data-loss")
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
	f.StringVar(&req.From, "from", "", "node whose replica to keep (default in a dry run: the longest)")
	f.BoolVar(&req.AcceptDataLoss, "accept-data-loss", false,
		"accept the permanent loss of records that this replica lacks")
	f.BoolVar(&req.Empty, "empty", false,
		"no replica is left: give up every record, and continue with an empty replica on --from")
	f.BoolVar(&req.DryRun, "dry-run", false, "list what would be lost, and change nothing")
	f.StringVar(&confirm, "confirm", "", "name of the range; skips the confirmation prompt")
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
		fmt.Fprintf(w, "%s now uses only the replica on %s, starting with epoch %d\n", p.Range, p.From, p.Epoch)
	} else {
		fmt.Fprintf(w, "%s would use only the replica on %s\n", p.Range, p.From)
	}
	fmt.Fprintf(w, "  it has offsets [%s, %s); all offsets below %s were committed\n",
		display.Number(p.LogStart), display.Number(p.KeepEnd),
		display.Number(p.Floor))
	for _, l := range p.Lost {
		what := "may have been acknowledged; the remaining nodes don't know"
		if l.Promised {
			what = "acknowledged and committed"
		}
		fmt.Fprintf(w, "  lost: [%s, %s), %s\n", display.Number(l.From), display.Number(l.To), what)
	}
	if p.NothingLost {
		fmt.Fprintln(w, "  lost: nothing; it is proven that this replica has every acknowledged record")
	} else if len(p.Lost) == 0 {
		fmt.Fprintln(w, "  lost: no known records")
	}
	for _, hole := range p.Unreadable {
		fmt.Fprintf(w, "  unreadable: [%s, %s), a sealed segment that is damaged or missing\n", display.Number(hole.From),
			display.Number(hole.To))
	}
	if p.Gap {
		fmt.Fprintln(w, "  new records begin after a gap in the offsets, so no consumer skips them")
	}
	if p.Longest != "" && !p.Applied {
		fmt.Fprintf(w, "  the longest replica is on %s\n", p.Longest)
	}
	for _, id := range p.Transactions {
		fmt.Fprintf(w, "  aborted in all its ranges: the open transaction of %s\n", plain.Text(id))
	}
	table(w, "VOTER REPLICA ALIVE STATE LOG-END REASON", p.Voters, func(v adminapi.RecoverVoter) row {
		return row{v.Node, v.ReplicaID, v.Alive, v.State, v.LogEnd, v.Reason}
	})
	drawReasons(w, "warnings:", p.Warnings)
	drawRangeBackup(w, p)
	if p.Applied {
		fmt.Fprintf(w, "to add replicas again: vtopctl repair %s --node NODE\n", p.Range)
	}
}
