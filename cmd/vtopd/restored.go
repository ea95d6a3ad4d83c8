package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/internal/base/input"
)

// markRestoredCommand is a command and not a flag of vtopd: a flag that stays in a unit file would rebuild the node at
// every start.
func markRestoredCommand() *cobra.Command {
	var dataDir string
	cmd := &cobra.Command{
		Use:   "mark-restored --data-dir DIR",
		Short: "Mark a data directory as restored from a snapshot or a backup",
		Long: `Marks the data directory of a stopped node as restored from a snapshot or a backup. Such a directory lacks the writes
that the node acknowledged later. Run this command once, before you start the node.

Because it may have lost data, the node then gives up its votes: it joins as a new Raft server, and its replicas are
rebuilt from the other nodes. Restore fewer than half of the nodes at a time, and wait until 'vtopctl status' reports
no lost replica before you continue.

Exit codes: 0 marked, 1 failed, 2 usage error.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dataDir == "" {
				return fmt.Errorf("%w: --data-dir is missing: name the data directory of the stopped node", errUsage)
			}
			if _, err := os.Stat(filepath.Join(dataDir, "store")); errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("%w: %s is not the data directory of a node: it has no store directory", errUsage, dataDir)
			} else if err != nil {
				return err
			}
			warnOfOtherOwner(cmd.ErrOrStderr(), dataDir, os.Geteuid())
			if err := cluster.MarkRestored(dataDir, "an operator restored it from a snapshot or a backup"); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s is marked as restored. Start the node: its replicas will be rebuilt.\n", dataDir)
			return nil
		},
	}
	cmd.Flags().Var(input.PathFlag(&dataDir), "data-dir", "data directory of the stopped node")
	return cmd
}
