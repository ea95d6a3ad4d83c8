package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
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
		if b.UsersWithoutPassword > 0 {
			last += ", " + p.State
		}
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
		fmt.Fprintf(w, "a restore may lack the passwords of %s. %s\n",
			display.Counted(int64(b.UsersWithoutPassword), "user"), sameKeyAdvice)
	}
}

// storeFlags name a store that vtopctl reads itself.
type storeFlags struct {
	from, cluster, credentials string
	identity                   bool
}

// storePatience is longer than a node's, because a command that fails has to begin again.
const storePatience = 2 * time.Minute

func (f *storeFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.from, "from", "", "read this store instead of asking a cluster")
	cmd.Flags().StringVar(&f.cluster, "cluster", "", "with --from: only the points of the cluster with this id")
	cmd.Flags().Var(input.PathFlag(&f.credentials), "store-credentials",
		"file with the bucket's keys, as for vtopd (default: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY)")
	cmd.Flags().BoolVar(&f.identity, "store-identity", false,
		"get the bucket's keys from the role of this pod or instance")
}

// given reports whether the command reads a store without asking a cluster.
func (f *storeFlags) given(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("from") || f.cluster != ""
}

// connect returns the store, and gives from the form that messages show.
func (f *storeFlags) connect(cmd *cobra.Command) (objstore.Store, error) {
	at, err := objstore.Parse(f.from)
	if err != nil {
		return nil, usagef("--from: %w", err)
	}
	opt, err := objstore.Access(f.credentials, f.identity, os.Getenv)
	if err != nil {
		return nil, usagef("%w", err)
	}
	opt.Patience, opt.Waiting = storePatience, waitingNote(cmd)
	store, err := objstore.Open(at, opt)
	if err != nil {
		return nil, usagef("%w", err)
	}
	f.from = at.String()
	return store, nil
}

// waitingNote returns the function that says why a command waits for the store, at most every ten seconds.
func waitingNote(cmd *cobra.Command) func(error) {
	var mu sync.Mutex
	var shown time.Time
	return func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(shown) > 10*time.Second {
			shown = time.Now()
			waiting.Explained(cmd.Context())
			fmt.Fprintln(cmd.ErrOrStderr(), "waiting for the store:", plain.Line(err.Error()))
		}
	}
}

// open returns the store and its points, of which it has at least one.
func (f *storeFlags) open(cmd *cobra.Command) (objstore.Store, []archive.PointKey, error) {
	store, err := f.connect(cmd)
	if err != nil {
		return nil, nil, err
	}
	var cluster vtop.ClusterID
	if f.cluster != "" {
		if cluster, err = vtop.ParseUUID(input.Clean(f.cluster)); err != nil {
			return nil, nil, usagef("--cluster: %w", err)
		}
	}
	keys, err := archive.ListPoints(cmd.Context(), store, cluster)
	if err == nil && len(keys) == 0 {
		err = archive.NoPoint(f.from, f.cluster)
	}
	return store, keys, storeExit(err)
}

// storeExit gives an error of a store its exit code.
func storeExit(err error) error {
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		return err
	case archive.Lost(err):
		return exitf(exitRefused, "%w", err)
	}
	return exitf(exitFailed, "%w", err)
}
