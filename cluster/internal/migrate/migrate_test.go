package migrate

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The hashes are those that the running node of release 0.1 reported. The first one needs the log from its start,
// and the second one the snapshot and the entries after it.
func TestReplay_RecordedLogReachesTheRecordedHashes(t *testing.T) {
	files := recordedTree(t)
	var recorded []adminapi.StateHash
	must(t, json.Unmarshal([]byte(files["recorded.json"]), &recorded))
	if len(recorded) != 2 {
		t.Fatalf("got %d hashes, expected 2", len(recorded))
	}
	for name, c := range map[string]struct {
		files tree
		at    adminapi.StateHash
	}{
		"before the snapshot":  {files, recorded[0]},
		"from the snapshot":    {smallTree(t), recorded[1]},
		"without the snapshot": {files.without("snapshots/"), recorded[1]},
	} {
		d := c.files.in(t, vfs.NewCrashFS(1), "/data")
		got, err := d.Replay(uint64(c.at.Index))
		must(t, err)
		if hash := hex.EncodeToString(got.Hash[:]); hash != c.at.Hash || got.State.Index() != uint64(c.at.Index) {
			t.Errorf("%s: hash %s at index %d, but the release had %+v", name, hash, got.State.Index(), c.at)
		}
		if names := treeOf(t, d).difference(c.files); len(names) > 0 {
			t.Errorf("%s: changed %v", name, names)
		}
	}
	_, err := smallTree(t).in(t, vfs.NewCrashFS(1), "/data").Replay(uint64(recorded[0].Index))
	if err == nil || errors.Is(err, errBadRaft) {
		t.Errorf("a state before the start of the log: got %v, expected an error that is not damage", err)
	}
}

// The readers of format 2 accept the result, with everything that the directory had.
func TestMigrate_WritesFormat2(t *testing.T) {
	files := recordedTree(t)
	d := files.in(t, vfs.OS(), t.TempDir())
	d.workers = 0
	old, err := d.readRaft()
	must(t, err)
	replayed, err := d.Replay(0)
	must(t, err)
	must(t, d.run())

	for _, name := range treeOf(t, d).difference(files) {
		if !slices.Contains([]string{"replica", "raft.db", "meta.json", "state.bin", "peers.json", "writes.state", "trash"},
			filepath.Base(name)) {
			t.Errorf("%s has changed", name)
		}
	}
	remains, err := meta.ReadRemains(d.path("raft"), d.path("meta"), hclog.NewNullLogger())
	must(t, errors.Join(err, remains.Damage))
	last := old.entries[len(old.entries)-1]
	if remains.State.Hash() != replayed.State.Hash() || remains.LastIndex != last.Index || remains.LastTerm != last.Term ||
		remains.Node != "n1" || len(remains.Voters) != 3 || !strings.HasPrefix(remains.Voters[0].Address, "127.0.0.1:") {
		t.Errorf("the metadata is %+v, expected that of n1 up to entry %d", remains, last.Index)
	}
	must(t, d.FS.MkdirAll(d.path("store/trash")))
	survey, err := storage.TakeSurvey(d.FS, d.path("store"), hclog.NewNullLogger())
	must(t, err)
	defer survey.Close()
	var ends []int
	for _, r := range survey.Replicas {
		if ends = append(ends, int(r.End)); r.State != storage.StateHealthy || r.Promised == 0 {
			t.Errorf("replica %+v", r)
		}
	}
	if slices.Sort(ends); !slices.Equal(ends, []int{0, 20, 150}) {
		t.Errorf("the replicas end at %v, expected 0, 20 and 150", ends)
	}
}

// A server that forgets its term or its vote can elect a second leader (I10).
func TestMigrate_KeepsTheTermAndTheVote(t *testing.T) {
	files := smallTree(t)
	files.editRaftDB(t, func(db *raftboltdb.BoltStore) error {
		return errors.Join(db.SetUint64([]byte("CurrentTerm"), 9), db.SetUint64([]byte("LastVoteTerm"), 8),
			db.Set([]byte("LastVoteCand"), []byte("candidate")))
	})
	d := files.in(t, vfs.NewCrashFS(1), "/data")
	must(t, d.run())
	var votes map[string][]byte
	treeOf(t, d).editRaftDB(t, func(db *raftboltdb.BoltStore) error {
		record, err := db.Get([]byte("vtop-vote-record"))
		must(t, err)
		return json.Unmarshal(record[4:], &votes)
	})
	if votes["CurrentTerm"][7] != 9 || votes["LastVoteTerm"][7] != 8 || string(votes["LastVoteCand"]) != "candidate" {
		t.Errorf("the vote record is %q", votes)
	}
}

func TestIsFormat1(t *testing.T) {
	old := smallTree(t)
	d := old.in(t, vfs.NewCrashFS(1), "/data")
	must(t, d.run())
	migrated := treeOf(t, d)
	oldMetadata := migrated.without("writes.state")
	oldMetadata["raft/raft.db"] = old["raft/raft.db"]
	for name, c := range map[string]struct {
		files tree
		is    bool
	}{
		"format 1":                  {old, true},
		"format 1 without replicas": {old.without("ranges/"), true},
		"format 1 without metadata": {old.without("raft/"), true},
		"an empty directory":        {tree{"store/": ""}, false},
		"format 2":                  {migrated, false},
		// An empty write journal would hide that these may have lost records.
		"format 2 that has lost writes.state":    {migrated.without("writes.state"), false},
		"the same without replicas":              {migrated.without("writes.state", "ranges/"), false},
		"the same with the metadata of format 1": {oldMetadata, false},
	} {
		d := c.files.in(t, vfs.NewCrashFS(1), "/data")
		if is, err := d.IsFormat1(); err != nil || is != c.is {
			t.Errorf("%s: got %t, %v", name, is, err)
		}
		must(t, d.run())
		if changed := len(treeOf(t, d).difference(c.files)) > 0; changed != c.is {
			t.Errorf("%s: the migration has changed the directory: %t", name, changed)
		}
	}
}

func TestMigrate_RefusesWithoutAChange(t *testing.T) {
	errPeer := errors.New("a peer is too old")
	for name, c := range map[string]struct {
		spoil func(tree)
		allow error
		want  error
	}{
		"a peer runs the old release":  {func(tree) {}, errPeer, errPeer},
		"raft.db is cut off":           {func(f tree) { f["raft/raft.db"] = f["raft/raft.db"][:9000] }, nil, errBadRaft},
		"the only snapshot is damaged": {func(f tree) { f[f.find(t, "state.bin")] += "x" }, nil, errBadRaft},
		"an entry is damaged": {func(f tree) {
			f.editRaftDB(t, func(db *raftboltdb.BoltStore) error {
				last, _ := db.LastIndex()
				return db.StoreLog(&raft.Log{Index: last, Data: []byte{1, 0, 5, 0xff}})
			})
		}, nil, errBadRaft},
	} {
		files := smallTree(t)
		c.spoil(files)
		d := files.in(t, vfs.NewCrashFS(1), "/data")
		err := d.Migrate(hclog.NewNullLogger(), func(p Peers) error {
			if p.Cluster.IsZero() || len(slices.Compact(slices.Sorted(slices.Values(p.Addresses)))) != 3 {
				t.Errorf("%s: the peers are %+v, expected a cluster and three addresses", name, p)
			}
			return c.allow
		})
		if !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, expected %v", name, err, c.want)
		}
		if names := treeOf(t, d).difference(files); len(names) > 0 {
			t.Errorf("%s: changed %v", name, names)
		}
	}
}

func TestMigrate_RefusesADirectoryThatIsInUse(t *testing.T) {
	d := smallTree(t).in(t, vfs.NewCrashFS(1), "/data")
	lock, err := d.FS.Lock("/data/store/lock")
	must(t, err)
	defer lock.Close()
	if err := d.run(); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("got %v, expected %v", err, vfs.ErrLocked)
	}
}

func TestMigrate_UnusualFiles(t *testing.T) {
	files := recordedTree(t)
	replica := files.find(t, "/replica")
	staged := strings.Replace(replica, "ranges", "staging", 1)
	files[filepath.Dir(staged)+"/"], files[staged] = "", files[replica]
	files[replica] = "damaged"
	files["raft/set-aside"] = "the disk was restored from an old copy\n"
	// Raft leaves such a gap when it installs a snapshot from the leader.
	files.editRaftDB(t, func(db *raftboltdb.BoltStore) error { return db.DeleteRange(100, 8000) })
	d := maps.Clone(files).in(t, vfs.NewCrashFS(1), "/data")
	must(t, d.run())

	after := treeOf(t, d)
	if after[replica] != "damaged" || len(after[staged]) != len(files[staged])+tagBytes {
		t.Errorf("the damaged replica is %q, and the one that is being adopted %q", after[replica], after[staged])
	}
	if after["meta/disk-restored"] != files["raft/set-aside"] {
		t.Errorf("the mark of an old copy is %q", after["meta/disk-restored"])
	}
	after.editRaftDB(t, func(db *raftboltdb.BoltStore) error {
		first, err := db.FirstIndex()
		if first != 8001 {
			t.Errorf("the log starts at %d, expected 8001: release 0.2 counts a gap as damage", first)
		}
		return err
	})
}

// Every small file of format 1 is parsed by the migration. None of them can make it panic or stop halfway.
func FuzzMigrate(f *testing.F) {
	files := smallTree(f).without(".log", "probe")
	names := []string{files.find(f, "/replica"), files.find(f, "meta.json"), files.find(f, "state.bin"),
		"meta/peers.json", "meta/cluster.json"}
	for i, name := range names {
		f.Add(uint8(i), []byte(files[name]))
	}
	f.Fuzz(func(t *testing.T, which uint8, data []byte) {
		changed := maps.Clone(files)
		changed[names[int(which)%len(names)]] = string(data)
		d := changed.in(t, vfs.NewCrashFS(1), "/data")
		if err := d.run(); err != nil && len(treeOf(t, d).difference(changed)) > 0 {
			t.Errorf("the migration has failed with %v, but changed the directory", err)
		}
	})
}
