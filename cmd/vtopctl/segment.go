package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func segmentCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{Use: "segment", Short: "List and verify segment files"}
	cmd.AddCommand(segmentListCommand(o), segmentVerifyCommand(o))
	return cmd
}

func segmentListCommand(o *options) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "list TOPIC/N [--node NODE]",
		Short: "List the segments of a range on one node",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := rangeArg(args[0])
			if err != nil {
				return err
			}
			return show(o, cmd, adminapi.ListSegments, adminapi.SegmentsRequest{RangeRequest: r, Node: node},
				func(w io.Writer, segments []adminapi.Segment) {
					table(w, "NODE BASE END BYTES STATE CATALOGUED SEALED ROOT", segments, func(s adminapi.Segment) row {
						return row{s.Node, s.Base, s.End, s.SizeBytes, s.State, s.Catalogued, s.SealedAt,
							s.Root[:min(len(s.Root), 16)]}
					})
				})
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "node to ask (default: the leader)")
	return cmd
}
