package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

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
