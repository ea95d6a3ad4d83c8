package main

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/internal/objstore"
)

// storeFlags name a store that vtopctl reads itself.
type storeFlags struct{ from, cluster, credentials string }

func (f *storeFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.from, "from", "", "read this store instead of asking a cluster")
	cmd.Flags().StringVar(&f.cluster, "cluster", "", "with --from: only the points of the cluster with this id")
	cmd.Flags().Var(input.PathFlag(&f.credentials), "store-credentials",
		"file with the bucket's keys, as for vtopd (default: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY)")
}

// given reports whether the command reads a store without asking a cluster.
func (f *storeFlags) given(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("from") || f.cluster != ""
}

// connect returns the store, and gives from the form that messages show.
func (f *storeFlags) connect() (objstore.Store, error) {
	at, err := objstore.Parse(f.from)
	if err != nil {
		return nil, usagef("--from: %w", err)
	}
	store, err := objstore.Open(at, objstore.Options{Credentials: objstore.CredentialsFrom(f.credentials, os.Getenv)})
	if err != nil {
		return nil, usagef("%w", err)
	}
	f.from = at.String()
	return store, nil
}

// open returns the store and its points, of which it has at least one.
func (f *storeFlags) open(ctx context.Context) (objstore.Store, []archive.PointKey, error) {
	store, err := f.connect()
	if err != nil {
		return nil, nil, err
	}
	var cluster vtop.ClusterID
	if f.cluster != "" {
		if cluster, err = vtop.ParseUUID(input.Clean(f.cluster)); err != nil {
			return nil, nil, usagef("--cluster: %w", err)
		}
	}
	keys, err := archive.ListPoints(ctx, store, cluster)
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
