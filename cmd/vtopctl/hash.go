package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func nodeHashCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:     "hash",
		Aliases: []string{"hashkv"},
		Short:   "Compare the metadata that the nodes have applied",
		Long: `Compares the hashes of all nodes' metadata at the same Raft index. It changes nothing and does not block writes.
A node is reported as unknown if it does not respond or can't reach that index. Different versions of vtopd may hash
differently, so a mismatch between them does not count as a difference. To verify records, use vtopctl scrub.

Exit codes: 0 all are the same, 1 some are unknown and none differs, 2 usage error or no response, 3 some differ.`,
		Example: "  vtopctl node hash\n  vtopctl node hash -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			h, err := call(o, cmd, adminapi.CompareStates, adminapi.None{})
			if err != nil {
				return err
			}
			if err := o.print(cmd, h, func(w io.Writer) { drawHashes(w, h) }); err != nil {
				return err
			}
			switch h.Verdict {
			case adminapi.StateSame:
				return nil
			case adminapi.StateDiffers:
				return exitf(exitRefused,
					"the metadata of the nodes differs at index %d: keep the raft directories of all of them, and "+
						"report it", h.Index)
			}
			return exitf(exitFailed, "not all nodes could be compared")
		},
	}
}

func drawHashes(w io.Writer, h *adminapi.StateHashes) {
	table(w, "NODE VERDICT INDEX HASH VERSION REASON", h.Nodes, func(n adminapi.StateHash) row {
		return row{n.Node, n.Verdict, n.Index, n.Hash, n.Version, n.Reason}
	})
}
