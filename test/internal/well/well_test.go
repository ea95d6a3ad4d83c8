package well

import (
	"encoding/binary"
	"hash/crc32"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

func holds(files map[string]int64) Entry { return Entry{Files: files} }

// healthy returns a range with a sealed and an open segment, and one of its two nodes.
func healthy() Cluster {
	return Cluster{
		Ranges: []Range{{Name: "orders/0", Dir: "id-0", Target: []string{"n2", "n1"}, Voters: []string{"n1", "n2"},
			SealedBytes: 1000, SealedEnd: 10}},
		Nodes: []Node{{Name: "n1", Disk: Disk{Entries: map[string]Entry{
			"journal": holds(map[string]int64{".": 1 << 20}),
			"ranges/id-0": holds(map[string]int64{layout.ReplicaFile: 60, layout.FileName(5, layout.Log): 1000,
				layout.FileName(10, layout.Log): 1 << 30}),
		}}}},
	}
}

func TestCheck_Findings(t *testing.T) {
	some := holds(map[string]int64{"file": 20})
	add := func(name string, e Entry) func(*Range, *Node) { return func(_ *Range, n *Node) { n.Entries[name] = e } }
	addToReplica := func(file string, size int64) func(*Range, *Node) {
		return func(_ *Range, n *Node) { n.Entries["ranges/id-0"].Files[file] = size }
	}
	for _, c := range []struct {
		name   string
		change func(*Range, *Node)
		want   string
	}{
		{"nothing is wrong", func(*Range, *Node) {}, ""},
		{"a range refuses writes", func(r *Range, _ *Node) { r.NoWrites = "full" }, "orders/0 takes no writes: full"},
		{"a learner is left", func(r *Range, _ *Node) { r.Others = []string{"n3"} }, "a learner or a lost replica on [n3]"},
		{"the target is not reached", func(r *Range, _ *Node) { r.Target[0] = "n3" }, "its target is [n3 n1]"},
		{"a staging directory is left", add("staging/id-0", Entry{}), "staging/id-0: the copy of a repair"},
		{"a deleted replica is left", add("deleted/id-1", some), "20 bytes in deleted/id-1: it was deleted"},
		{"a replica is not in the metadata", add("ranges/id-1", some), "ranges/id-1: the metadata has no such replica"},
		{"retention has left a segment", addToReplica(layout.FileName(0, layout.Log), 500), "have 1500 bytes"},
		{"compaction has left an output", addToReplica("ab"+layout.Part, 500), "have 1500 bytes"},
		{"a replica has another large file", addToReplica("other", 1<<29), "are no segments"},
		{"the store has another large file", add("other", holds(map[string]int64{".": 1 << 29})), "belong to no replica"},
		{"a moved replica is left", add("aside/id-0.1", some), "aside/id-0.1: it was set aside, and orders/0 has all"},
		{"a replica of a deleted topic is left", add("aside/old-0.1", some), "belongs to no range that exists"},
		{"a note has outlived its directory", add("aside/id-0.1.why", some), "aside/id-0.1.why"},
		{"lost Raft entries stay", add("aside/committed-raft-3-9.jsonl", some), ""},
		{"a damaged replica stays with its note", func(_ *Range, n *Node) {
			n.Entries["aside/id-0.1"], n.Entries["aside/id-0.1.why"] = Entry{Damaged: true}, some
		}, ""},
		{"a replica of a recovered range stays", func(r *Range, n *Node) {
			r.LostRecords, n.Entries["aside/id-0.1"] = true, some
		}, ""},
		{"the test excuses one directory, and not another", func(_ *Range, n *Node) {
			n.Keeps, n.Entries["aside/id-0.1"], n.Entries["aside/id-0.2"] = []string{"id-0.1"}, some, some
		}, "aside/id-0.2"},
	} {
		cluster := healthy()
		c.change(&cluster.Ranges[0], &cluster.Nodes[0])
		got := Check(cluster)
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCheck_RepairIsLeft(t *testing.T) {
	cluster := healthy()
	cluster.Repairs = []string{"orders/0 to n3"}
	if got := Check(cluster); len(got) != 1 || !strings.Contains(got[0], "orders/0 to n3") {
		t.Errorf("got %q, want the repair", got)
	}
}

func TestReadDisk_MeasuresAndFindsDamage(t *testing.T) {
	records := batch.Build(batch.Spec{Records: []batch.Record{{Value: []byte("value")}}})
	flipped := append([]byte(nil), records...)
	flipped[len(flipped)-2] ^= 1
	id := binary.BigEndian.AppendUint32([]byte("id"), crc32.Checksum([]byte("id"), crc32.MakeTable(crc32.Castagnoli)))
	fsys, segment := vfs.NewCrashFS(1), layout.FileName(0, layout.Log)
	for name, data := range map[string][]byte{
		"trash": {1}, "staging/a/stage": {1, 2},
		"aside/intact.1/replica": id, "aside/intact.1/" + segment: records,
		"aside/flipped.1/replica": id, "aside/flipped.1/" + segment: flipped,
		"aside/mixed.1/replica": id, "aside/mixed.1/" + segment: records,
		"aside/mixed.1/" + layout.FileName(1, layout.Log): flipped,
		"aside/unnamed.1/replica":                         id[1:], "aside/unnamed.1/" + segment: records,
	} {
		name = filepath.Join("/store", name)
		if err := fsys.MkdirAll(filepath.Dir(name)); err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFileAtomic(fsys, name, data); err != nil {
			t.Fatal(err)
		}
	}
	disk, err := ReadDisk(fsys, "/store")
	if err != nil || len(disk.Entries) != 6 || disk.Entries["trash"].bytes() != 1 ||
		disk.Entries["staging/a"].bytes() != 2 {
		t.Fatalf("got %+v, %v", disk, err)
	}
	for name, want := range map[string]bool{"aside/intact.1": false, "aside/flipped.1": true, "aside/unnamed.1": true,
		"aside/mixed.1": false} {
		if got := disk.Entries[name].Damaged; got != want {
			t.Errorf("%s is damaged: %t, want %t", name, got, want)
		}
	}
}
