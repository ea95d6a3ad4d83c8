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
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const storeCheckHelp = `Writes, reads, lists and deletes a test object from every node, and checks that all nodes have the same store and
settings. It also looks for lifecycle rules that delete or archive the backups, and lists what it could not check.

Exit codes: 0 no check failed, 1 a check failed, 2 usage error or no response, 3 refused: the cluster takes no backups.`

const storeClaimHelp = `Accepts the store as it is. Unknown points with this cluster's id become its own. They may have records that the
cluster has lost, so they stay for all of --backup-keep from now, and the last one is named. Points that the store lacks
are forgotten. Stop any copy of this cluster first, or give it another store.`

func storeCommand(o *options) *cobra.Command {
	check := &cobra.Command{
		Use: "check", Short: "Test the store from every node", Long: storeCheckHelp, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showAndCheck(o, cmd, adminapi.CheckStore, adminapi.None{}, drawStoreCheck, storeCheckError)
		},
	}
	claim := showCommand(o, "claim", "Accept a new store, or one that a copy of this cluster has used",
		adminapi.ClaimStore, drawClaim)
	claim.Long = storeClaimHelp
	return parentCommand("store", "Check the bucket or directory that has the backups", check, claim,
		showCommand(o, "status", "Show the store, the last backup and the last failure", adminapi.GetBackups, drawBackups))
}

func drawStoreCheck(w io.Writer, c *adminapi.StoreCheck) {
	for _, n := range c.Nodes {
		fmt.Fprintf(w, "%s: %s\n", n.Node, plain.Line(cmp.Or(n.Error, "ok")))
	}
	for _, text := range c.Unchecked {
		fmt.Fprintln(w, "not checked:", plain.Line(text))
	}
	for _, text := range c.Notes {
		fmt.Fprintln(w, "note:", plain.Line(text))
	}
}

func storeCheckError(c *adminapi.StoreCheck) error {
	if slices.ContainsFunc(c.Nodes, func(n adminapi.NodeStoreCheck) bool { return n.Error != "" }) {
		return exitf(exitFailed, "not every node has passed the check")
	}
	if c.Disagreement != "" {
		return exitf(exitFailed, "%s", c.Disagreement)
	}
	if len(c.ExpiringRules) > 0 {
		return exitf(exitFailed, "the bucket's lifecycle rules %q delete or archive old objects, but new points refer to "+
			"those: exclude the store's prefix from the rules", c.ExpiringRules)
	}
	return nil
}

func drawBackups(w io.Writer, b *adminapi.Backups) {
	note := func(label, text string) {
		if text != "" {
			fmt.Fprintf(w, "%s: %s\n", label, plain.Line(text))
		}
	}
	note("store", b.Store)
	note("cluster", b.ClusterID)
	if note("no backups are taken", b.Off); b.Off != "" {
		return
	}
	fmt.Fprintf(w, "points: %d, taken every %s and kept for %s\n", len(b.Points), milliseconds(b.IntervalMS),
		milliseconds(b.KeepMS))
	if b.ExpiredPoints > 0 {
		fmt.Fprintf(w, "expired points that stay until the store lets vtop delete them: %d\n", b.ExpiredPoints)
	}
	last := "none"
	if p := b.LastComplete; p != nil {
		last = fmt.Sprintf("%s (%s ago), %s", pointTime(*p), max(time.Since(p.Time), 0).Round(time.Second),
			display.Size(p.Bytes))
	}
	note("last complete point", last)
	drawBeforeLosses(w, b.BeforeLosses)
	for _, n := range b.OtherStores {
		note(n.Node+" cannot find the last point", n.Error)
	}
	if b.Running {
		fmt.Fprintln(w, backupProgress(b))
	}
	note("the last attempt failed", b.Failure)
	note("expired backups are not deleted", b.Stuck)
	note("deleted topics that wait for their last backup", strings.Join(b.DeletedTopics, ", "))
	if b.UsersWithoutPassword > 0 {
		fmt.Fprintf(w, "the backups lack the passwords of %s: start every vtopd with --backup-key-file\n",
			display.Counted(int64(b.UsersWithoutPassword), "user"))
	}
}
