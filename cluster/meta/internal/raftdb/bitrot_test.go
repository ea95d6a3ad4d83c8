package raftdb

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// contentsOf returns everything that Raft reads from its stores.
func contentsOf(t *testing.T, s *DB) string {
	t.Helper()
	out := new(strings.Builder)
	first, _ := s.Bolt.FirstIndex()
	last, _ := s.Bolt.LastIndex()
	fmt.Fprintln(out, s.ServerID, first, last, *s.Votes.values.Load())
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := ReadEntry(s.Bolt, i, &l); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(out, l.Index, l.Term, l.Type, string(l.Data))
	}
	metas, err := s.Snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, meta := range metas {
		opened, source, err := s.Snapshots.Open(meta.ID)
		if err != nil {
			t.Fatal(err)
		}
		state, err := io.ReadAll(source)
		if err != nil || int64(len(state)) != opened.Size {
			t.Fatalf("snapshot of %d bytes, want %d (%v)", len(state), opened.Size, err)
		}
		fmt.Fprintln(out, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, string(state), source.Close())
	}
	return out.String()
}

// writeRaftState fills a Raft directory as Raft would: a log after a snapshot, a term and a vote.
func writeRaftState(t *testing.T, dir string) {
	t.Helper()
	s := mustOpen(t, dir)
	for _, key := range [][]byte{CurrentTermKey, []byte("LastVoteTerm")} {
		if err := s.Votes.SetUint64(key, 3); err != nil {
			t.Fatal(err)
		}
	}
	log := &CheckedLog{LogStore: s.Log, Damaged: func(err error) { t.Error(err) }}
	for i := uint64(1); i <= 300; i += 30 {
		var batch []*raft.Log
		for j := i; j < i+30; j++ {
			batch = append(batch, &raft.Log{Index: j, Term: 3, Data: []byte(strings.Repeat(fmt.Sprintf("entry %d ", j), 20))})
		}
		if err := log.StoreLogs(batch); err != nil {
			t.Fatal(err)
		}
	}
	conf := raft.Configuration{Servers: []raft.Server{{ID: "a/1", Address: "a:1"}, {ID: "b/2", Address: "b:2"}}}
	_, trans := raft.NewInmemTransport("a:1")
	sink, err := s.Snapshots.Create(1, 250, 3, conf, 1, trans)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write([]byte(strings.Repeat("state ", 50))); err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if err := log.DeleteRange(1, 100); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// I9: if any single bit flips in the files of a stopped Raft server, the server either notices it or reads
// exactly what it wrote.
func TestStores_AnyFlippedBitIsNoticedOrHarmless(t *testing.T) {
	good := filepath.Join(t.TempDir(), "good")
	writeRaftState(t, good)
	s := mustOpen(t, good)
	want := contentsOf(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, pattern := range []string{FileName, SnapshotsName + "/*/meta.json", SnapshotsName + "/*/state.bin"} {
		found, err := filepath.Glob(filepath.Join(good, pattern))
		if err != nil || len(found) == 0 {
			t.Fatalf("no %s (%v)", pattern, err)
		}
		files = append(files, found...)
	}
	const flips = 150
	rng := rand.New(rand.NewPCG(1, 2))
	noticed := 0
	for i := range flips {
		dir := filepath.Join(t.TempDir(), fmt.Sprint(i))
		if err := os.CopyFS(dir, os.DirFS(good)); err != nil {
			t.Fatal(err)
		}
		name, err := filepath.Rel(good, files[rng.IntN(len(files))])
		if err != nil {
			t.Fatal(err)
		}
		raw, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		at, bit := rng.IntN(len(raw)), rng.IntN(8)
		if i%2 == 0 { // more often where bbolt describes its pages
			at = at/4096*4096 + at%80
		}
		if at >= len(raw) {
			at = len(raw) - 1
		}
		raw[at] ^= 1 << bit
		if err := os.WriteFile(filepath.Join(dir, name), raw, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := Open(dir, "a", hclog.NewNullLogger())
		if err != nil {
			noticed++
			continue
		}
		if got := contentsOf(t, s); got != want {
			t.Errorf("bit %d of byte %d of %s is flipped, and the server reads something else", bit, at, name)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		_ = os.RemoveAll(dir)
	}
	if noticed == 0 || noticed == flips {
		t.Errorf("%d of %d flipped bits were noticed: the test shows nothing", noticed, flips)
	}
}
