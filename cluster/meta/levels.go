package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/gossip"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// RunningBuild asks the process of a registered node for its version and its highest feature level. The registration
// may be out of date: a node that has just gone back to an older build has not registered yet.
func (m *Meta) RunningBuild(ctx context.Context, node *fsm.Node) (version string, level fsm.Level, err error) {
	if node.Name == m.name() {
		return m.cfg.Version, fsm.LevelMax, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	at, _ := m.NodeAddress(node.Name)
	resp, err := transport.Identify.CallAt(ctx, m.cfg.Peers, transport.Target{Name: node.Name, Addr: at.Peer},
		&peerpb.IdentifyRequest{})
	if err != nil {
		return "", 0, err
	}
	if string(resp.GetNode().GetStorageId()) != string(node.Storage[:]) {
		return "", 0, fmt.Errorf("%w: vtopd at %s has another data directory", vtop.ErrNotReady, at.Peer)
	}
	return resp.GetNode().GetVersion(), fsm.Level(resp.GetNode().GetFeatureLevel()), nil
}

// FindNewer returns an error if a snapshot or a file of the state directory is intact and needs a newer build. It
// changes nothing, and leaves all other errors to Open.
func FindNewer(raftDir, stateDir string) error {
	refuse := func(path string, err error) error {
		if newer, ok := errors.AsType[*feature.NewerError](err); ok {
			err = newer
		}
		return fmt.Errorf("%s %w; %s", path, err, feature.NewerAdvice)
	}
	for _, file := range []struct {
		name    string
		version uint32
	}{{clusterFile, clusterVersion}, {peersFile, peersVersion}, {gossip.KeysFile, gossip.KeysVersion}} {
		var head struct{ Version uint32 }
		path := filepath.Join(stateDir, file.name)
		if raw, err := vfs.ReadFile(vfs.OS(), path, maxPeersFile); err == nil && json.Unmarshal(raw, &head) == nil &&
			head.Version > file.version {
			return refuse(path, feature.NewerFormat(head.Version, file.version))
		}
	}
	if path, err := raftdb.CheckStates(raftDir, fsm.FindNewer); err != nil {
		return refuse(path, err)
	}
	return nil
}
