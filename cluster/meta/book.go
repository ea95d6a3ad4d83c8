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
	bookFile    = "peers.json"
	bookVersion = 2
	maxBook     = 1 << 20
	maxEntries  = fsm.MaxNodes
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

// book stores the addresses at which other nodes have answered (address.go), and the progress of their Raft
// servers (diskcheck.go). It is stored on disk, so that a restarted node finds its cluster without --join, and
// recognises an old disk of another node. Changes are written with a delay.
type book struct {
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

type bookState struct {
	Version int    `json:"version"`
	Peers   []peer `json:"peers"`
}

// openBook reads the file, if it exists. If the file can't be read, the book starts empty, because it only has
// hints.
func openBook(fsys vfs.FS, dir string) (*book, error) {
	b := &book{fs: fsys, path: filepath.Join(dir, bookFile), peers: map[string]peer{}}
	raw, err := vfs.ReadFile(fsys, b.path, maxBook)
	if errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	if err != nil {
		return b, err
	}
	var st bookState
	if err := json.Unmarshal(raw, &st); err != nil || st.Version != bookVersion {
		return b, fmt.Errorf("%s: can't be read (version %d, %v); starting without known peers", b.path, st.Version, err)
	}
	for _, p := range st.Peers {
		b.learn(p)
	}
	b.dirty = false
	return b, nil
}

// learn stores where a peer has answered, and reports whether anything has changed.
func (b *book) learn(p peer) bool {
	if p.Name == "" || p.ServerID == "" || p.Addresses.Peer == "" ||
		len(p.Name) > maxTextLength || len(p.ServerID) > 2*maxTextLength || len(p.Addresses.Peer) > maxTextLength {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if old, known := b.peers[p.ServerID]; known {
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
		b.forgetLocked(p)
		if len(b.peers) >= maxEntries {
			return false
		}
	}
	b.peers[p.ServerID] = p
	b.dirty = true
	return true
}

// registered records an incarnation that the cluster has registered. It keeps a known address, because the node
// has answered there.
func (b *book) registered(p peer) {
	if old, ok := b.byServer(p.ServerID); ok {
		p.Addresses = old.Addresses
	}
	b.learn(p)
}

// forgetLocked removes the entries that p replaces: earlier starts of the same data directory, and other servers
// with the same name and address.
func (b *book) forgetLocked(p peer) {
	for id, old := range b.peers {
		if old.Name == p.Name && (old.Addresses.Peer == p.Addresses.Peer || old.Storage == p.Storage &&
			old.Incarnation < p.Incarnation) {
			delete(b.peers, id)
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
func (b *book) byServer(id string) (peer, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p, ok := b.peers[id]
	return p, ok
}

// byName returns the peer with this name. If there are several, it returns the one with the highest incarnation.
func (b *book) byName(name vtop.NodeName) (best peer, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.peers {
		if p.Name == name && (!ok || p.Incarnation > best.Incarnation) {
			best, ok = p, true
		}
	}
	return best, ok
}

// named returns all peers with this name. A node that lost its Raft state has several entries.
func (b *book) named(name vtop.NodeName) []peer {
	return slices.DeleteFunc(b.list(), func(p peer) bool { return p.Name != name })
}

// list returns all peers, sorted by server id.
func (b *book) list() []peer {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sortedLocked()
}

func (b *book) sortedLocked() []peer {
	return slices.SortedFunc(maps.Values(b.peers), func(x, y peer) int { return strings.Compare(x.ServerID, y.ServerID) })
}

// progress records that a Raft server has stored the committed entry at index, and has reached term.
func (b *book) progress(server raft.ServerID, index, term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	id := string(server)
	p, ok := b.peers[id]
	if !ok || p.RaftIndex >= index && p.RaftTerm >= term {
		return
	}
	p.RaftIndex, p.RaftTerm = max(p.RaftIndex, index), max(p.RaftTerm, term)
	b.peers[id] = p
	b.progressed = true
}

// highestProgress returns the highest index and the highest term of all peers.
func (b *book) highestProgress() (index, term uint64) {
	for _, p := range b.list() {
		index, term = max(index, p.RaftIndex), max(term, p.RaftTerm)
	}
	return index, term
}

// save writes the file if anything has changed.
func (b *book) save() error {
	b.mu.Lock()
	if !b.dirty && !(b.progressed && time.Since(b.savedAt) >= progressEvery) {
		b.mu.Unlock()
		return nil
	}
	st := bookState{Version: bookVersion, Peers: b.sortedLocked()}
	b.dirty, b.progressed, b.savedAt = false, false, time.Now()
	b.mu.Unlock()
	err := writeJSON(b.fs, b.path, st)
	if err != nil {
		b.mu.Lock()
		b.dirty = true
		b.mu.Unlock()
	}
	return err
}
