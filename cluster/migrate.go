package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"github.com/vtop-log/vtop/cluster/internal/format1"
	"github.com/vtop-log/vtop/cluster/internal/migrate"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

func migrationOf(fsys vfs.FS, dataDir string) migrate.Dir {
	return migrate.Dir{FS: fsys, Path: dataDir, Scratch: filepath.Join(dataDir, "raft", "migration"+vfs.TempSuffix)}
}

// migrate brings a data directory of format 1 to format 2. It does nothing to other directories.
func (c *Config) migrate() error {
	return migrationOf(c.FS, c.DataDir).Migrate(c.Log, c.refuseOldPeers)
}

// refuseOldPeers fails if another node of the cluster still runs release 0.1. There is no way back from a
// migration, so an operator who upgrades node by node must be stopped before the first one.
func (c *Config) refuseOldPeers(peers migrate.Peers) error {
	self := transport.Self{Name: c.Name}
	client, err := transport.NewClient(transport.Options{Self: func() transport.Self { return self }, TLS: c.TLS,
		Log: c.Log})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*identifyTimeout)
	defer cancel()
	addrs := slices.Compact(slices.Sorted(slices.Values(append(peers.Addresses, c.Join...))))
	found := make([]error, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() {
			resp, err := transport.Identify.CallAt(ctx, client, transport.Target{Addr: addr}, &peerpb.IdentifyRequest{})
			if err == nil && (peers.Cluster.IsZero() || slices.Equal(resp.GetClusterId(), peers.Cluster[:])) {
				found[i] = format1.CheckPeer(ctx, client, addr, resp)
			}
		})
	}
	asking.Wait()
	return cmp.Or(found...)
}

// errFormat1 stops a command that works on the files of a stopped node.
var errFormat1 = errors.New("has data format 1 (release 0.1), and nothing was changed: start this vtopd on it " +
	"once, which migrates it without the other nodes, then stop it and run this command again")

// refuseFormat1 fails for a data directory that is not migrated yet.
func refuseFormat1(dataDir string) error {
	old, err := migrationOf(vfs.OS(), dataDir).IsFormat1()
	if old {
		return fmt.Errorf("%s %w", dataDir, errFormat1)
	}
	return err
}
