package meta

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/internal/rollback"
	"github.com/vtop-log/vtop/cluster/meta/internal/gossip"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
)

// RaftNetwork has the connections between Raft servers: see transport.RaftLayer. Tests wrap it to cut them.
type RaftNetwork interface {
	Accept() (net.Conn, transport.Caller, error)
	Dial(ctx context.Context, to transport.Target) (net.Conn, error)
	Close() error
}

// Config is the configuration of Meta. Zero durations take their defaults.
type Config struct {
	// Who is shared with the transport. Meta updates it.
	Who *Who
	// Boot is a random id of this start of the process.
	Boot vtop.UUID
	// Cluster is the cluster id in the data directory; zero if the directory never belonged to a cluster.
	Cluster vtop.ClusterID
	// HoldsData: the data directory has replicas, or has belonged to a cluster. The node then never bootstraps a
	// cluster.
	HoldsData bool
	// SetCluster durably writes the cluster id into the data directory before the node uses it. It must accept
	// repeated calls with the same id.
	SetCluster func(vtop.ClusterID) error
	// RaiseIncarnation durably sets the data directory's incarnation to a value above the given one, and returns
	// it. It is called if the disk is an old copy.
	RaiseIncarnation func(above vtop.Incarnation) (vtop.Incarnation, error)

	// RaftDir has raft.db and the snapshots, StateDir the node's pledge and its known peers. They are separate so
	// that raft.db can be deleted while the node still knows its cluster.
	RaftDir, StateDir string
	// FS is the file system of StateDir; default vfs.OS(). RaftDir is always on the real disk, because bbolt maps
	// its file.
	FS vfs.FS

	// Addresses are those at which others reach the node. Peer is required. If Gossip is empty, gossip is
	// disabled.
	Addresses fsm.Addresses
	// GossipBind is the address on which gossip listens.
	GossipBind string
	// GossipKey is empty, or a base64 key of 16, 24 or 32 bytes that all nodes share.
	GossipKey string
	// Join are the peer addresses of the cluster, or of the nodes that bootstrap it. This node's own may be among
	// them.
	Join []string
	// BootstrapExpect is the number of nodes that bootstrap a cluster by themselves, which is safe only for data that
	// nobody needs. With 0, this node waits for an operator. With 1 and without Join, it bootstraps immediately.
	BootstrapExpect int
	// BootstrapPermit is optional, and names a file. If that does not exist, BootstrapExpect counts as 0. The node deletes
	// it once it belongs to a cluster.
	BootstrapPermit string
	// BootstrapWait is how long empty nodes listen after they have found each other, before they bootstrap a cluster.
	// If they have lost their disks, their cluster may still exist, and the other nodes of that cluster will call them.
	BootstrapWait time.Duration
	// DNSCacheTime is how long other nodes may resolve a host name to its old address. Nodes with names add it to
	// BootstrapWait, unless that is 0. It has no default.
	DNSCacheTime time.Duration
	// InitialACLMode is the mode of a new cluster. All its first nodes must have the same one.
	InitialACLMode acl.Mode
	Rack           string
	Version        string

	// HeartbeatTimeout is also Raft's election timeout; default 1 s.
	HeartbeatTimeout time.Duration
	// HealAfter is how long the owner of a node name must be unreachable before a node with another data
	// directory can take over the name. Default 10 min. The vote of an unreachable Raft voter moves to another
	// node after this time or 10 s, whichever is less, or immediately if a repair replaces the node. The Raft
	// leader measures the time, and starts again when the leader changes.
	HealAfter time.Duration
	// ReconcileEvery is the time between two checks of the Raft configuration; default 2 s.
	ReconcileEvery time.Duration
	// GossipProbe is the time between two probes of gossip; default 1 s.
	GossipProbe time.Duration
	// RestoredWait is how long a node with Raft state waits for the remaining voters after a majority has
	// answered, before it starts Raft: one of them may know that this node's disk is an old copy. Default 3 s.
	RestoredWait time.Duration

	// SnapshotBytes is the size of the log entries after which a snapshot is taken, unless the last one is larger;
	// default 16 MiB.
	SnapshotBytes uint64
	// TrailingBytes limits the size of the log entries that are kept after a snapshot; default 16 MiB.
	TrailingBytes uint64
	// TrailingLogs is the number of log entries that are kept after a snapshot; default 10240. SnapshotThreshold
	// is the number of entries after which a snapshot is taken; default 8192.
	TrailingLogs, SnapshotThreshold uint64

	// Keeper receives the entries that the history of another leader replaces. Optional.
	Keeper *rollback.Keeper
	// Level is the feature level that the data directory has recorded, or 0.
	Level fsm.Level
	// BeforeSync is called before each sync of raft.db, so that a drill can slow it down. Optional.
	BeforeSync func()

	Machine *fsm.Machine
	// Peers carries the calls to other nodes, and Raft the connections of the Raft server.
	Peers transport.Invoker
	Raft  RaftNetwork
	Log   hclog.Logger

	gossipKey []byte
	// lookupHost replaces the resolver for the advertised gossip address in tests.
	lookupHost func(ctx context.Context, host string) ([]string, error)
}

const defaultPeerPort = "9640"

// complete sets the defaults and validates the configuration.
func (c *Config) complete() error {
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, time.Second)
	c.HealAfter = cmp.Or(c.HealAfter, 10*time.Minute)
	c.ReconcileEvery = cmp.Or(c.ReconcileEvery, 2*time.Second)
	c.RestoredWait = cmp.Or(c.RestoredWait, 3*time.Second)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, 16<<20)
	c.TrailingBytes = cmp.Or(c.TrailingBytes, 16<<20)
	c.TrailingLogs = cmp.Or(c.TrailingLogs, 10240)
	c.SnapshotThreshold = cmp.Or(c.SnapshotThreshold, 8192)
	if c.FS == nil {
		c.FS = vfs.OS()
	}
	if c.Log == nil {
		c.Log = hclog.NewNullLogger()
	}
	switch {
	case c.Who == nil || c.Machine == nil || c.Peers == nil || c.Raft == nil:
		return errors.New("meta: Who, Machine, Peers and Raft must be set")
	case c.SetCluster == nil || c.RaiseIncarnation == nil:
		return errors.New("meta: SetCluster and RaiseIncarnation must be set")
	case c.RaftDir == "" || c.StateDir == "":
		return errors.New("meta: RaftDir and StateDir must be set")
	case c.BootstrapExpect < 0 || c.BootstrapExpect > maxMembers:
		return fmt.Errorf("--bootstrap-expect %d: want 0 to %d", c.BootstrapExpect, maxMembers)
	case c.BootstrapExpect > 1 && len(c.Join) == 0:
		return fmt.Errorf("--bootstrap-expect %d needs --join with the peer addresses of the nodes", c.BootstrapExpect)
	}
	if _, _, err := gossip.SplitHostPort(c.Addresses.Peer); err != nil {
		return fmt.Errorf("peer address: %w", err)
	}
	if err := c.completeJoin(); err != nil {
		return err
	}
	return c.completeKey()
}

func (c *Config) completeJoin() error {
	var join []string
	for _, a := range c.Join {
		if a = strings.TrimSpace(a); a == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(a); err != nil {
			a = net.JoinHostPort(strings.Trim(a, "[]"), defaultPeerPort)
		}
		if _, _, err := gossip.SplitHostPort(a); err != nil {
			return fmt.Errorf("join: %w", err)
		}
		if !slices.Contains(join, a) {
			join = append(join, a)
		}
	}
	if len(join) > maxMembers {
		return fmt.Errorf("join: %d addresses, at most %d", len(join), maxMembers)
	}
	c.Join = join
	return nil
}

func (c *Config) completeKey() error {
	if c.GossipKey == "" {
		return nil
	}
	key, err := base64.StdEncoding.DecodeString(c.GossipKey)
	if err != nil {
		return fmt.Errorf("gossip key: want base64: %w", err)
	}
	switch len(key) {
	case 16, 24, 32:
		c.gossipKey = key
		return nil
	}
	return fmt.Errorf("gossip key: %s, want 16, 24 or 32 in base64", phrase.Counted(len(key), "byte"))
}
