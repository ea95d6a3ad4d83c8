package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/votes"
	"github.com/vtop-log/vtop/storage/vfs"
)

const (
	clusterFile    = "cluster.json"
	clusterVersion = 1
	maxClusterFile = 64 << 10
	maxMembers     = 64
	maxVoters      = votes.Max
	maxTextLength  = 255
)

// member is one of the nodes that bootstrap a cluster. A node that lost its disk has new ids, and counts as
// another member.
type member struct {
	Name     vtop.NodeName `json:"name"`
	Storage  string        `json:"storage_id"`
	ServerID string        `json:"server_id"`
	Peer     string        `json:"peer_addr"`
}

// sameDisk compares the fields that don't change as long as the disk exists. The address may change.
func (m member) sameDisk(o member) bool {
	return m.Name == o.Name && m.Storage == o.Storage && m.ServerID == o.ServerID
}

// bootstrap is one attempt to bootstrap a cluster: its id, chosen by the coordinator, and its first Raft servers.
type bootstrap struct {
	Cluster     string        `json:"cluster_id"`
	Coordinator vtop.NodeName `json:"coordinator"`
	Members     []member      `json:"members"`
}

func (b *bootstrap) member(name vtop.NodeName) (member, bool) {
	i := slices.IndexFunc(b.Members, func(m member) bool { return m.Name == name })
	if i < 0 {
		return member{}, false
	}
	return b.Members[i], true
}

// has reports whether this node, with this disk, is one of the members.
func (b *bootstrap) has(disk member) bool {
	f, ok := b.member(disk.Name)
	return ok && f.sameDisk(disk)
}

// String describes the attempt for logs and errors.
func (b *bootstrap) String() string {
	return fmt.Sprintf("cluster %s by %q with %s", b.Cluster, b.Coordinator, namesOf(b.Members))
}

// validate checks data from the disk or from a peer.
func (b *bootstrap) validate() error {
	if _, err := vtop.ParseUUID(b.Cluster); err != nil {
		return fmt.Errorf("bootstrap: cluster id: %w", err)
	}
	if len(b.Members) == 0 || len(b.Members) > maxMembers {
		return fmt.Errorf("bootstrap of cluster %s: %d members, want 1 to %d", b.Cluster, len(b.Members), maxMembers)
	}
	seen := map[vtop.NodeName]bool{}
	for _, m := range b.Members {
		switch {
		case m.Name == "" || m.ServerID == "" || m.Peer == "" || m.Storage == "":
			return fmt.Errorf("bootstrap of cluster %s: member %q lacks a name, storage id, server id or address", b.Cluster,
				m.Name)
		case len(m.Name) > maxTextLength || len(m.ServerID) > 2*maxTextLength || len(m.Peer) > maxTextLength ||
			len(m.Storage) > maxTextLength:
			return fmt.Errorf("bootstrap of cluster %s: a member has a field that is too long", b.Cluster)
		case seen[m.Name]:
			return fmt.Errorf("bootstrap of cluster %s: two members are named %q", b.Cluster, m.Name)
		}
		seen[m.Name] = true
	}
	if !seen[b.Coordinator] {
		return fmt.Errorf("bootstrap of cluster %s: coordinator %q is not among the members", b.Cluster, b.Coordinator)
	}
	return nil
}

// clusterState says which cluster a node belongs to, and how the cluster was bootstrapped. It is written to disk
// before other nodes learn of it.
//
// It is empty at first. Then the node pledges itself to one bootstrap and to no other. In the end it belongs to a
// cluster permanently: to the bootstrapped one, or to one that it joined.
type clusterState struct {
	Version int `json:"version"`
	// Pledge is the bootstrap in which the node takes part. If the node belongs to a cluster, it describes how
	// the cluster was bootstrapped, if that is known.
	Pledge  *bootstrap `json:"pledge,omitempty"`
	Cluster string     `json:"cluster_id,omitempty"`
	// Founder: this node is one of the members in Pledge, so it starts Raft with them as the first configuration.
	Founder bool `json:"founder,omitempty"`
	// Generation is 1. It increases when the metadata is recovered after the loss of its quorum.
	Generation uint64 `json:"generation,omitempty"`
}

// clusterStore stores clusterState in a file. It is safe for concurrent use.
type clusterStore struct {
	fs   vfs.FS
	path string

	mu    sync.Mutex
	state clusterState
	// broken is the first write error. The file may then have the old or the new state, and only a restart shows
	// which.
	broken error
}

func openClusterStore(fsys vfs.FS, dir string) (*clusterStore, error) {
	if err := vfs.MkdirAllSync(fsys, dir); err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	s := &clusterStore{fs: fsys, path: filepath.Join(dir, clusterFile), state: clusterState{Version: clusterVersion}}
	raw, err := vfs.ReadFile(fsys, s.path, maxClusterFile)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, err
	}
	if s.state, err = decodeClusterState(raw); err != nil {
		return nil, fmt.Errorf("%s: %w: the file has the cluster of this node; restore it, or start with an empty "+
			"data directory", s.path, err)
	}
	return s, nil
}

func decodeClusterState(raw []byte) (clusterState, error) {
	var st clusterState
	if err := json.Unmarshal(raw, &st); err != nil {
		return st, fmt.Errorf("%w: %v", vtop.ErrDamaged, err)
	}
	if st.Version != clusterVersion {
		return st, fmt.Errorf("version %d, but this binary supports %d", st.Version, clusterVersion)
	}
	if st.Pledge != nil {
		if err := st.Pledge.validate(); err != nil {
			return st, fmt.Errorf("%w: %v", vtop.ErrDamaged, err)
		}
	}
	if st.Cluster != "" {
		if _, err := vtop.ParseUUID(st.Cluster); err != nil {
			return st, fmt.Errorf("%w: %v", vtop.ErrDamaged, err)
		}
	}
	if st.Founder && (st.Pledge == nil || st.Pledge.Cluster != st.Cluster) {
		return st, fmt.Errorf("%w: the node is a founder, but its bootstrap is missing", vtop.ErrDamaged)
	}
	return st, nil
}

// get returns the state. Its Pledge is never modified.
func (s *clusterStore) get() clusterState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// update applies fn to a copy of the state. If fn returns nil, the copy is written to disk and becomes the
// present state. update returns the state afterwards. It holds the lock during the fsync, so that two answers
// about one pledge can't contradict each other.
func (s *clusterStore) update(fn func(*clusterState) error) (clusterState, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return s.state, s.broken
	}
	next := s.state
	if err := fn(&next); err != nil {
		return s.state, err
	}
	if err := writeJSON(s.fs, s.path, next); err != nil {
		s.broken = fmt.Errorf("store the cluster of this node: %w: %w", vtop.ErrStorage, err)
		return s.state, s.broken
	}
	s.state = next
	return s.state, nil
}

// writeJSON atomically replaces a file of the state directory.
func writeJSON(fsys vfs.FS, path string, v any) error {
	raw, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, path, append(raw, '\n'))
}

// errPledged: the node is pledged to another bootstrap, or already belongs to a cluster.
var errPledged = errors.New("already pledged")

// pledge records that this node takes part in bootstrap b, as the member self. It can be repeated. An earlier
// pledge to another coordinator is kept. An earlier pledge to the same coordinator is replaced, because the new
// request shows that the coordinator has given up the earlier attempt, or lost it with its disk.
func (s *clusterStore) pledge(b *bootstrap, self member) (clusterState, error) {
	return s.update(func(st *clusterState) error {
		if st.Cluster != "" {
			return fmt.Errorf("%w: node %q belongs to cluster %s", errPledged, self.Name, st.Cluster)
		}
		if m, ok := b.member(self.Name); !ok || !m.sameDisk(self) {
			return fmt.Errorf("%w: the bootstrap of %s has node %q with storage %s and server %s, but this node has storage "+
				"%s and server %s",
				errPledged, b, self.Name, m.Storage, m.ServerID, self.Storage, self.ServerID)
		}
		if st.Pledge != nil && st.Pledge.Cluster != b.Cluster && st.Pledge.Coordinator != b.Coordinator {
			return fmt.Errorf("%w: node %q is pledged to %s", errPledged, self.Name, st.Pledge)
		}
		st.Pledge = b
		return nil
	})
}

// void drops the pledge to this cluster, unless the pledge has changed or the cluster was decided.
func (s *clusterStore) void(cluster string) error {
	_, err := s.update(func(st *clusterState) error {
		if st.Cluster == "" && st.Pledge != nil && st.Pledge.Cluster == cluster {
			st.Pledge = nil
		}
		return nil
	})
	return err
}

// decide records that the bootstrap has become a cluster. It fails if the pledge has changed.
func (s *clusterStore) decide(cluster string) (clusterState, error) {
	return s.update(func(st *clusterState) error {
		if st.Cluster == cluster {
			return nil
		}
		if st.Cluster != "" || st.Pledge == nil || st.Pledge.Cluster != cluster {
			return fmt.Errorf("%w: but not to cluster %s", errPledged, cluster)
		}
		st.Cluster, st.Founder, st.Generation = cluster, true, 1
		return nil
	})
}

// join records that the node belongs to a cluster that it found. b describes how the cluster was bootstrapped, if
// known. If this disk is one of its members, the node starts Raft as a founder. A node that is pledged to another
// bootstrap must not join, because that may still become a cluster.
func (s *clusterStore) join(cluster string, generation uint64, b *bootstrap, self member) (clusterState, error) {
	return s.update(func(st *clusterState) error {
		switch {
		case st.Cluster == cluster:
			return nil
		case st.Cluster != "":
			return fmt.Errorf("%w: this node belongs to cluster %s, not to %s", errPledged, st.Cluster, cluster)
		case st.Pledge != nil && st.Pledge.Cluster != cluster:
			return fmt.Errorf("%w: to %s, which may still become a cluster; the node can't join cluster %s "+
				"before that is decided",
				errPledged, st.Pledge, cluster)
		}
		if st.Pledge == nil && b != nil && b.Cluster == cluster {
			st.Pledge = b
		}
		if st.Pledge != nil {
			st.Founder = st.Pledge.has(self)
		}
		st.Cluster, st.Generation = cluster, max(generation, 1)
		return nil
	})
}
