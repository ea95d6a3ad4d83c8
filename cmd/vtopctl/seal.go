package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func sealCommand(o *options) *cobra.Command {
	var epoch int32
	cmd := &cobra.Command{
		Use:   "seal TOPIC/N",
		Short: "Close and seal the active segment of a range",
		Long: `The leader closes the range's tail (its active segment) and seals it, so that repairs can copy all current records as
sealed segments. The command returns when the segment is committed and listed in the cluster's metadata. Writes continue
in a new segment. Sealing an empty tail succeeds with 0 records.

Exit codes: 0 sealed, 1 not committed yet because followers are behind (nothing is lost; try again), 2 usage error or no
response, 3 refused: the leader changed, or the range was never written.`,
		Example: "  vtopctl seal orders/0",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := rangeArg(args[0])
			if err != nil {
				return err
			}
			return notStarted(show(o, cmd, adminapi.SealRange, adminapi.SealRequest{RangeRequest: r, Epoch: epoch},
				func(w io.Writer, s *adminapi.SealResult) {
					fmt.Fprintf(w, "%s: sealed end %d, %d records sealed, %d sealed segments (by %s under epoch %d)\n", s.Range,
						s.SealedEnd, s.RecordsSealed, s.Segments, s.Leader, s.Epoch)
				}))
		},
	}
	cmd.Flags().Int32Var(&epoch, "epoch", 0, "seal only if the lease has this epoch (0: any epoch)")
	return cmd
}
