package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func gossipCommand(o *options) *cobra.Command {
	return parentCommand("gossip", "Manage the key that encrypts gossip between nodes", gossipRotateCommand(o))
}

func gossipRotateCommand(o *options) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "rotate --key-file FILE",
		Short: "Replace the gossip key on all nodes, without a restart",
		Long: `Replaces the gossip encryption key in three steps: all nodes accept the new key, then use it, then drop the old keys.
Each node stores its keys on disk. If a node does not respond, the rotation stops and gossip keeps working. Run the same
command again when the node is back.

Afterwards, put the new key into the configuration of every node (--gossip-key, VTOP_GOSSIP_KEY). A node that loses its
disk starts with the configured key.

Exit codes: 0 all nodes use only the new key, 1 the rotation is incomplete.`,
		Example: "  vtopctl gossip rotate --key-file gossip.key",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return usagef("--key-file is missing: make a key with openssl rand -base64 32 > gossip.key")
			}
			raw, err := readGossipKey(cmd, file)
			if err != nil {
				return usagef("--key-file: %w", err)
			}
			key := adminapi.GossipKey{Key: input.Clean(string(raw))}
			return showAndCheck(o, cmd, adminapi.RotateGossipKey, key, drawRotation, func(r *adminapi.GossipRotation) error {
				if r.Done {
					return nil
				}
				return exitf(exitFailed, "the gossip key is not replaced on all nodes yet: run the same "+
					"command again when all of them answer")
			})
		},
	}
	cmd.Flags().StringVar(&file, "key-file", "",
		"file with the new key: 16, 24 or 32 bytes in base64; - is standard input")
	return cmd
}

func readGossipKey(cmd *cobra.Command, file string) ([]byte, error) {
	if file != "-" {
		return input.ReadText(file)
	}
	key, err := clientflags.ReadText(cmd, "standard input", io.LimitReader(cmd.InOrStdin(), input.MaxFile))
	return []byte(key), err
}

var rotationSteps = map[string]string{
	"": "old key only", "add": "accepts the new key", "use": "uses the new key, accepts the old one",
	"retire": "new key only",
}

func drawRotation(w io.Writer, r *adminapi.GossipRotation) {
	table(w, "NODE STATE REASON", r.Nodes, func(n adminapi.GossipKeyState) row {
		return row{n.Node, rotationSteps[n.Step], n.Reason}
	})
	if r.Done {
		fmt.Fprintln(w, "\nput the new key into the configuration of every node (--gossip-key)")
	}
}
