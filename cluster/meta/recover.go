package meta

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/format1"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
)

// How 'vtopd recover' replaces the metadata of a stopped node. After a crash the node has either the old or the
// new metadata:
//
//  1. A new Raft server is created in raft/generation-G. It has a raft.db with a new server id, and one snapshot
//     with the recovered state and a configuration in which this server is the only voter. Nothing uses this
//     directory yet.
//  2. cluster.json is replaced atomically by one with generation G. This is the commit.
//  3. The old raft.db and snapshots move to raft/before-generation-G, and the new ones take their place. Each
//     move can be repeated. If a crash interrupts this step, the next 'vtopd recover' or the next start of the
//     node completes it (finishRecovery).

const (
	newPrefix    = "generation-"
	beforePrefix = "before-generation-"
)

// Remains is the metadata on the disk of a stopped node.
type Remains struct {
	Node       vtop.NodeName
	Cluster    vtop.ClusterID
	Generation vtop.Generation
	// State is the result of the complete Raft log. It may include entries that were never committed.
	State *fsm.State
	// LastIndex and LastTerm are those of the last entry. Among several disks, the one with the highest term, and
	// the highest index in that term, has every committed entry that any of them has.
	LastIndex, LastTerm uint64
	// LastAt is when the Raft leader appended the last entry, by its clock; zero if the log has no entries after
	// its snapshot.
	LastAt time.Time
	// Voters are the voters of the Raft configuration.
	Voters []RaftServer
	// Damage is set if a part of the metadata could not be read. State is then the state before the damaged part.
	Damage error

	serverID          string
	term              uint64
	raftDir, stateDir string
	log               hclog.Logger
	// step, if set, is called before each step of Replace. If it returns an error, Replace stops there, as after
	// a crash.
	step func(name string) error
}

// ReadRemains reads the metadata of a stopped node. The caller must hold the lock of the node's store, so that no
// other process uses it. ReadRemains changes nothing, except that it completes a recovery that was committed.
func ReadRemains(raftDir, stateDir string, log hclog.Logger) (*Remains, error) {
	r := &Remains{raftDir: raftDir, stateDir: stateDir, log: log}
	if err := r.findCluster(); err != nil {
		return nil, err
	}
	if err := r.read(); err != nil {
		return nil, fmt.Errorf("read the metadata in %s: %w", raftDir, err)
	}
	return r, nil
}

// findCluster reads the node's cluster and generation.
func (r *Remains) findCluster() error {
	path := filepath.Join(r.stateDir, clusterFile)
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("%s has the cluster of this node: %w", path, err)
	}
	known, err := openClusterStore(vfs.OS(), r.stateDir)
	if err != nil {
		return err
	}
	r.Generation = vtop.Generation(known.get().Generation)
	if r.Cluster, err = vtop.ParseUUID(known.get().Cluster); err != nil {
		return fmt.Errorf("%s: this node never joined a cluster", path)
	}
	return finishRecovery(r.raftDir, r.stateDir, r.at)
}

// read restores the snapshot and replays the log.
func (r *Remains) read() error {
	db, err := raftdb.OpenStopped(r.raftDir)
	if err != nil {
		return err
	}
	defer db.Close()
	r.serverID, r.Node, r.term = string(db.ServerID), raftdb.ServerName(db.ServerID), db.Term
	machine := fsm.New(fsm.Options{Log: r.log})
	both := format1.NewMachine(machine, r.log)
	var servers raft.Configuration
	err = raftdb.Guard(func() error {
		if servers, err = r.restore(both); err != nil {
			return err
		}
		return r.replay(both, db, &servers)
	})
	if err != nil {
		return err
	}
	for _, s := range raftdb.VotersOf(servers.Servers) {
		r.Voters = append(r.Voters, raftServer(s))
	}
	r.State = machine.State()
	return nil
}

// restore loads the newest readable snapshot, if there is one.
func (r *Remains) restore(machine raft.FSM) (servers raft.Configuration, err error) {
	store, err := raftdb.OpenSnapshots(r.raftDir, r.log)
	if err != nil {
		return servers, err
	}
	list, err := store.List()
	if err != nil {
		return servers, err
	}
	for _, s := range list {
		_, source, err := store.Open(s.ID)
		if err != nil {
			r.Damage = err
			continue
		}
		r.LastIndex, r.LastTerm = s.Index, s.Term
		return s.Configuration, machine.Restore(source)
	}
	return servers, r.Damage
}

// replay applies the entries after the snapshot, up to the first damaged one. The last entries may not have been
// committed, but this can't be determined any more.
func (r *Remains) replay(machine raft.FSM, log raft.LogStore, servers *raft.Configuration) error {
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	for i := r.LastIndex + 1; i <= last; i++ {
		var entry raft.Log
		if err := raftdb.ReadEntry(log, i, &entry); err != nil {
			r.Damage = fmt.Errorf("entry %d of %d: %w", i, last, err)
			return nil
		}
		switch entry.Type {
		case raft.LogCommand:
			machine.Apply(&entry)
		case raft.LogConfiguration:
			*servers = raft.DecodeConfiguration(entry.Data)
		}
		r.LastIndex, r.LastTerm, r.LastAt = entry.Index, entry.Term, entry.AppendedAt
	}
	return nil
}

// Alone reports whether this node is the only Raft voter. Then it has its majority, and no recovery is needed. A disk
// that is marked as restored does not vote, so it is never alone.
func (r *Remains) Alone() bool {
	_, err := os.Stat(filepath.Join(r.stateDir, restoredFile))
	return len(r.Voters) == 1 && r.Voters[0].ServerID == r.serverID && err != nil
}

// ServerID returns the id of the node's Raft server.
func (r *Remains) ServerID() string { return r.serverID }

// NextIndex returns the Raft index of the recovered state.
func (r *Remains) NextIndex() uint64 { return r.LastIndex + 1 }

// Replace makes this node the only Raft voter of a new generation. build returns the initial state, given the id
// of the new Raft server. When Replace returns nil, everything is durable. After an error or a crash, the node
// has either the old or the new metadata.
func (r *Remains) Replace(generation vtop.Generation, build func(serverID string) (*fsm.State, error)) error {
	dir := filepath.Join(r.raftDir, newPrefix+generation.String())
	if err := r.write(dir, build); err != nil {
		return fmt.Errorf("write the new metadata into %s: %w", dir, err)
	}
	if err := r.at("commit"); err != nil {
		return err
	}
	if err := r.commit(generation); err != nil {
		return err
	}
	return r.finish()
}

// JoinGeneration makes a stopped node join another generation of its cluster at its next start. It joins as a new
// Raft server, which votes only after it has caught up. Its replicas stay unchanged, and its old metadata is
// moved away. done is false if the node already has that generation. After a crash, the node has either the old
// or the new generation.
func JoinGeneration(raftDir, stateDir string, generation vtop.Generation) (done bool, err error) {
	r := &Remains{raftDir: raftDir, stateDir: stateDir}
	if err := r.findCluster(); err != nil {
		return false, err
	}
	switch {
	case r.Generation == generation:
		return false, nil
	case generation.Number() <= r.Generation.Number():
		return false, fmt.Errorf("this node has generation %s, which is not older than %s", r.Generation, generation)
	}
	if err := vfs.MkdirAllSync(vfs.OS(), filepath.Join(raftDir, newPrefix+generation.String())); err != nil {
		return false, err
	}
	if err := r.commit(generation); err != nil {
		return false, err
	}
	return true, r.finish()
}

func (r *Remains) at(step string) error {
	if r.step == nil {
		return nil
	}
	return r.step(step)
}

func (r *Remains) write(dir string, build func(serverID string) (*fsm.State, error)) (err error) {
	s, err := raftdb.Open(dir, r.Node, r.log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close(), vfs.OS().SyncDir(dir), vfs.OS().SyncDir(r.raftDir)) }()
	if err := r.at("write"); err != nil {
		return err
	}
	state, err := build(string(s.ServerID))
	if err != nil {
		return err
	}
	term := max(r.term, r.LastTerm)
	if err := s.Votes.SetUint64(raftdb.CurrentTermKey, term); err != nil {
		return err
	}
	servers := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: s.ServerID,
		Address: raftdb.ServerAddress(s.ServerID, r.address())}}}
	_, trans := raft.NewInmemTransport("")
	sink, err := s.Snapshots.Create(1, state.Index(), term, servers, state.Index(), trans)
	if err != nil {
		return err
	}
	if err := state.Save(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// address returns the last known peer address of the node.
func (r *Remains) address() string {
	for _, v := range r.Voters {
		if v.ServerID == r.serverID {
			return v.Address
		}
	}
	n, _ := r.State.Node(r.Node)
	return n.Addresses.Peer
}

// commit writes the new generation. It drops the record of the bootstrap, because its members are not asked any
// more.
func (r *Remains) commit(generation vtop.Generation) error {
	known, err := openClusterStore(vfs.OS(), r.stateDir)
	if err != nil {
		return err
	}
	_, err = known.update(func(st *clusterState) error {
		st.Generation, st.Pledge, st.Founder = uint64(generation), nil, false
		return nil
	})
	return err
}

func (r *Remains) finish() error {
	if err := r.at("finish"); err != nil {
		return err
	}
	return finishRecovery(r.raftDir, r.stateDir, r.at)
}

// finishRecovery completes a recovery that was committed, and deletes the files of one that was not. If there is
// neither, it does nothing. at is called before each step.
func finishRecovery(raftDir, stateDir string, at func(step string) error) error {
	made, err := filepath.Glob(filepath.Join(raftDir, newPrefix+"*"))
	if err != nil || len(made) == 0 {
		return err
	}
	known, err := openClusterStore(vfs.OS(), stateDir)
	if err != nil {
		return err
	}
	generation := vtop.Generation(known.get().Generation).String()
	fresh, before := filepath.Join(raftDir, newPrefix+generation), filepath.Join(raftDir, beforePrefix+generation)
	for _, dir := range made {
		if dir != fresh {
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
		}
	}
	if !slices.Contains(made, fresh) {
		return nil
	}
	// The known peers belong to the old generation, and so does a mark that the disk is an old copy.
	for _, name := range []string{filepath.Join(stateDir, peersFile), filepath.Join(stateDir, restoredFile)} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := vfs.MkdirAllSync(vfs.OS(), before); err != nil {
		return err
	}
	for _, name := range []string{raftdb.FileName, raftdb.SnapshotsName} {
		if err := swap(filepath.Join(raftDir, name), filepath.Join(fresh, name), filepath.Join(before, name),
			at); err != nil {
			return fmt.Errorf("put %s of generation %s in place: %w", name, generation, err)
		}
	}
	if err := at("clean up"); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(fresh), vfs.OS().SyncDir(raftDir))
}

// swap moves current to old, and then fresh to current. It can be repeated after a crash at any point: a move is
// complete if its target exists.
func swap(current, fresh, old string, at func(step string) error) error {
	for _, move := range []struct{ from, to string }{{current, old}, {fresh, current}} {
		if err := at("move " + move.from); err != nil {
			return err
		}
		if _, err := os.Stat(move.to); err == nil {
			continue
		}
		if err := os.Rename(move.from, move.to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := errors.Join(vfs.OS().SyncDir(filepath.Dir(move.to)),
			vfs.OS().SyncDir(filepath.Dir(move.from))); err != nil {
			return err
		}
	}
	return nil
}

// FurthestFirst returns the indexes of found, sorted so that the first disk has every committed entry that any of
// the disks has.
func FurthestFirst(found []*Remains) []int {
	order := make([]int, len(found))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		x, y := found[a], found[b]
		return cmp.Or(cmp.Compare(y.Generation.Number(), x.Generation.Number()), cmp.Compare(y.LastTerm, x.LastTerm),
			cmp.Compare(y.LastIndex, x.LastIndex))
	})
	return order
}
