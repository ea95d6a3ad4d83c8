package meta

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
)

const (
	peersFile    = "peers.json"
	peersVersion = 2
	maxPeersFile = 1 << 20
	maxEntries   = fsm.MaxNodes
)

// peer is what this node knows about another Raft server: the addresses at which it answered, and its
// incarnation.
type peer struct {
	Name        vtop.NodeName    `json:"name"`
	Storage     string           `json:"storage_id"`
	ServerID    string           `json:"server_id"`
	Incarnation vtop.Incarnation `json:"incarnation"`
	Addresses   fsm.Addresses    `json:"addresses"`
	// Registered is the last incarnation that the cluster has registered, and Boot is the nonce of that start.
	Registered vtop.Incarnation `json:"registered,omitempty"`
	Boot       string           `json:"boot_nonce,omitempty"`
	// RaftIndex is the last committed entry that the server is known to have stored, and RaftTerm the highest
	// term that it is known to have reached. A disk with less is an old copy: see checkDisk.
	RaftIndex uint64 `json:"raft_index,omitempty"`
	RaftTerm  uint64 `json:"raft_term,omitempty"`
}

func (p peer) target() transport.Target {
	return transport.Target{Name: p.Name, Addr: p.Addresses.Peer}
}

// knownPeers stores the addresses at which other nodes have answered (addresses.go), and the progress of their Raft
// servers (admission_disk.go). It is stored on disk, so that a restarted node finds its cluster without --join, and
// recognises an old disk of another node. Changes are written with a delay.
type knownPeers struct {
	fs   vfs.FS
	path string

	mu sync.Mutex
	// peers has an entry per Raft server id. So two nodes that claim the same name have separate entries.
	peers map[string]peer
	dirty bool
	// progressed: only Raft positions have changed. These are written less often.
	progressed bool
	savedAt    time.Time
}

// progressEvery is the time between two writes of Raft positions. After a restart, the node may have positions
// that are this old.
const progressEvery = 10 * time.Second

type peersState struct {
	Version int    `json:"version"`
	Peers   []peer `json:"peers"`
}

// openKnownPeers reads the file, if it exists. If the file can't be read, the list starts empty, because it only has
// hints.
func openKnownPeers(fsys vfs.FS, dir string) (*knownPeers, error) {
	k := &knownPeers{fs: fsys, path: filepath.Join(dir, peersFile), peers: map[string]peer{}}
	raw, err := vfs.ReadFile(fsys, k.path, maxPeersFile)
	if errors.Is(err, fs.ErrNotExist) {
		return k, nil
	}
	if err != nil {
		return k, err
	}
	var st peersState
	if err := json.Unmarshal(raw, &st); err != nil || st.Version != peersVersion {
		return k, fmt.Errorf("%s: can't be read (version %d, %v); starting without known peers", k.path, st.Version, err)
	}
	for _, p := range st.Peers {
		k.learn(p)
	}
	k.dirty = false
	return k, nil
}

// learn stores where a peer has answered, and reports whether anything has changed.
func (k *knownPeers) learn(p peer) bool {
	if p.Name == "" || p.ServerID == "" || p.Addresses.Peer == "" ||
		len(p.Name) > maxTextLength || len(p.ServerID) > 2*maxTextLength || len(p.Addresses.Peer) > maxTextLength {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if old, known := k.peers[p.ServerID]; known {
		// Keep the old addresses where the new ones are empty.
		p.Addresses = mergeAddresses(p.Addresses, old.Addresses)
		if p.Storage == old.Storage && p.Registered <= old.Registered { // starts are counted per data directory
			p.Registered, p.Boot = old.Registered, old.Boot
		}
		p.RaftIndex, p.RaftTerm = max(p.RaftIndex, old.RaftIndex), max(p.RaftTerm, old.RaftTerm)
		if p == old {
			return false
		}
	} else {
		k.forgetLocked(p)
		if len(k.peers) >= maxEntries {
			return false
		}
	}
	k.peers[p.ServerID] = p
	k.dirty = true
	return true
}

// registered records an incarnation that the cluster has registered. It keeps a known address, because the node
// has answered there.
func (k *knownPeers) registered(p peer) {
	if old, ok := k.byServer(p.ServerID); ok {
		p.Addresses = old.Addresses
	}
	k.learn(p)
}

// forgetLocked removes the entries that p replaces: earlier starts of the same data directory, and other servers
// with the same name and address.
func (k *knownPeers) forgetLocked(p peer) {
	for id, old := range k.peers {
		if old.Name == p.Name && (old.Addresses.Peer == p.Addresses.Peer || old.Storage == p.Storage &&
			old.Incarnation < p.Incarnation) {
			delete(k.peers, id)
		}
	}
}

func mergeAddresses(news, old fsm.Addresses) fsm.Addresses {
	return fsm.Addresses{
		Kafka: cmp.Or(news.Kafka, old.Kafka), Peer: cmp.Or(news.Peer, old.Peer),
		Gossip: cmp.Or(news.Gossip, old.Gossip), Admin: cmp.Or(news.Admin, old.Admin),
	}
}

// byServer returns the peer with this Raft server id.
func (k *knownPeers) byServer(id string) (peer, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p, ok := k.peers[id]
	return p, ok
}

// byName returns the peer with this name. If there are several, it returns the one with the highest incarnation.
func (k *knownPeers) byName(name vtop.NodeName) (best peer, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.peers {
		if p.Name == name && (!ok || p.Incarnation > best.Incarnation) {
			best, ok = p, true
		}
	}
	return best, ok
}

// named returns all peers with this name. A node that lost its Raft state has several entries.
func (k *knownPeers) named(name vtop.NodeName) []peer {
	return slices.DeleteFunc(k.list(), func(p peer) bool { return p.Name != name })
}

// list returns all peers, sorted by server id.
func (k *knownPeers) list() []peer {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.sortedLocked()
}

func (k *knownPeers) sortedLocked() []peer {
	return slices.SortedFunc(maps.Values(k.peers), func(x, y peer) int { return strings.Compare(x.ServerID, y.ServerID) })
}

// progress records that a Raft server has stored the committed entry at index, and has reached term.
func (k *knownPeers) progress(server raft.ServerID, index, term uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	id := string(server)
	p, ok := k.peers[id]
	if !ok || p.RaftIndex >= index && p.RaftTerm >= term {
		return
	}
	p.RaftIndex, p.RaftTerm = max(p.RaftIndex, index), max(p.RaftTerm, term)
	k.peers[id] = p
	k.progressed = true
}

// highestProgress returns the highest index and the highest term of all peers.
func (k *knownPeers) highestProgress() (index, term uint64) {
	for _, p := range k.list() {
		index, term = max(index, p.RaftIndex), max(term, p.RaftTerm)
	}
	return index, term
}

// save writes the file if anything has changed.
func (k *knownPeers) save() error {
	k.mu.Lock()
	if !k.dirty && !(k.progressed && time.Since(k.savedAt) >= progressEvery) {
		k.mu.Unlock()
		return nil
	}
	st := peersState{Version: peersVersion, Peers: k.sortedLocked()}
	k.dirty, k.progressed, k.savedAt = false, false, time.Now()
	k.mu.Unlock()
	err := writeJSON(k.fs, k.path, st)
	if err != nil {
		k.mu.Lock()
		k.dirty = true
		k.mu.Unlock()
	}
	return err
}
