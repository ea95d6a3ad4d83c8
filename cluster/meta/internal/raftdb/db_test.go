package raftdb

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func mustOpen(t *testing.T, dir string) *DB {
	t.Helper()
	s, err := Open(dir, "a", hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestStores_ServerIDLivesInRaftDB(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "raft")
	s := mustOpen(t, dir)
	id := s.ServerID
	if ServerName(id) != "a" {
		t.Fatalf("server id %q does not name its node", id)
	}
	// Case: a second process gets an error after a short time.
	if _, err := Open(dir, "a", hclog.NewNullLogger()); !errors.Is(err, ErrLocked) {
		t.Fatalf("second open: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if s = mustOpen(t, dir); s.ServerID != id {
		t.Fatalf("server id %q became %q", id, s.ServerID)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	// Case: the directory of another node is refused, and the error has both names.
	if _, err := Open(dir, "b", hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), `"a"`) ||
		!strings.Contains(err.Error(), `"b"`) {
		t.Fatalf("open by another name: %v", err)
	}
	// Case: after the files were moved away, the node has a new server id.
	aside, err := SetAside(dir, time.Unix(1, 2))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(aside, FileName)); err != nil {
		t.Fatal(err)
	}
	if s = mustOpen(t, dir); s.ServerID == id || s.HasState.Load() {
		t.Fatalf("after raft.db was set aside: %q", s.ServerID)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// If raft.db can't be read after a power failure or because of a bad disk, the error is one line with the remedy
// (E13).
func TestStores_DamagedRaftDB(t *testing.T) {
	for _, c := range []struct {
		what   string
		damage func(b []byte) []byte
	}{
		{"meta pages overwritten", func(b []byte) []byte { return fill(b, 0, 8192) }},
		{"all but the meta pages overwritten", func(b []byte) []byte { return fill(b, 8192, len(b)) }},
		{"all but the meta pages zero", func(b []byte) []byte { clear(b[8192:]); return b }},
		{"cut in the middle", func(b []byte) []byte { return b[:len(b)/2] }},
		{"cut behind the meta pages", func(b []byte) []byte { return b[:8192] }},
		{"empty of bytes", func(b []byte) []byte { clear(b); return b }},
	} {
		t.Run(c.what, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "raft")
			s := mustOpen(t, dir)
			for i := uint64(1); i < 2000; i++ {
				if err := s.Log.StoreLog(&raft.Log{Index: i, Term: 1, Data: make([]byte, 200)}); err != nil {
					t.Fatal(err)
				}
				if i == 20 {
					s.Bolt.Close() // the rest in one file of many pages, without a sync each
					break
				}
			}
			path := filepath.Join(dir, FileName)
			raw, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, c.damage(raw), 0o600); err != nil {
				t.Fatal(err)
			}
			s, err = Open(dir, "a", hclog.NewNullLogger())
			if err == nil {
				_ = s.Close()
				t.Fatal("a damaged raft.db opened")
			}
			if !errors.Is(err, ErrDamaged) {
				t.Fatalf("not reported as damaged: %v", err)
			}
			if text := err.Error(); strings.Contains(text, "\n") || strings.Contains(text, "goroutine") ||
				!strings.Contains(text, path) {
				t.Fatalf("not one line that names the file: %s", text)
			}
		})
	}
}

func fill(b []byte, from, to int) []byte {
	for i := from; i < to && i < len(b); i++ {
		b[i] = byte(i*7 + 13)
	}
	return b
}

// The first entry is the same on all founders, and writing it can be repeated after a crash between its two
// steps.
func TestStores_BootstrapIsRepeatable(t *testing.T) {
	founders := []raft.Server{{ID: "a/1", Address: "a/1@x:1"}, {ID: "b/1", Address: "b/1@x:2"}}
	s := mustOpen(t, filepath.Join(t.TempDir(), "raft"))
	defer s.Close()
	if err := s.Votes.SetUint64(CurrentTermKey, 1); err != nil { // the crash came here
		t.Fatal(err)
	}
	for range 2 {
		if err := s.Bootstrap(founders); err != nil {
			t.Fatal(err)
		}
	}
	last, err := s.Bolt.LastIndex()
	if err != nil || last != 1 {
		t.Fatalf("last index %d, %v", last, err)
	}
	var entry raft.Log
	if err := s.Bolt.GetLog(1, &entry); err != nil || entry.Term != 1 || entry.Type != raft.LogConfiguration {
		t.Fatalf("%+v %v", entry, err)
	}
	if got := raft.DecodeConfiguration(entry.Data); len(got.Servers) != 2 || got.Servers[1].ID != "b/1" {
		t.Fatalf("%+v", got)
	}
}

type slowLog struct {
	raft.LogStore
	gate chan struct{}
}

func (s slowLog) StoreLogs([]*raft.Log) error { <-s.gate; return nil }

// A disk that hangs under Raft is visible while it hangs.
func TestTimedStore_ShowsAStall(t *testing.T) {
	gate := make(chan struct{})
	s := newTimedLog(slowLog{gate: gate})
	if s.Stall() != 0 {
		t.Fatal("stalls before anything is written")
	}
	done := make(chan error)
	go func() { done <- s.StoreLog(&raft.Log{Data: make([]byte, 10)}) }()
	for s.Stall() == 0 {
		time.Sleep(time.Millisecond)
	}
	close(gate)
	if err := <-done; err != nil || s.Stall() != 0 {
		t.Fatalf("after the write: %v, stall %s", err, s.Stall())
	}
	if s.Bytes.Load() != 10+entryOverhead || s.Entries.Load() != 1 {
		t.Fatalf("counted %d bytes, %d entries", s.Bytes.Load(), s.Entries.Load())
	}
}

// E9: if the disk is full, the start fails with this reason, and the message does not advise to remove undamaged
// files.
func TestStores_FullDiskIsNotDamage(t *testing.T) {
	err := DamageError("/data/raft/raft.db", fmt.Errorf("write: %w", syscall.ENOSPC))
	if errors.Is(err, ErrDamaged) || !errors.Is(err, syscall.ENOSPC) || strings.Contains(err.Error(), "remove") {
		t.Error(err)
	}
}
