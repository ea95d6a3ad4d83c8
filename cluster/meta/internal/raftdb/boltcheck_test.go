package raftdb

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// bbolt keeps the page size of the machine that has created the file: 4 KiB on amd64, and up to 64 KiB on Arm. A disk
// that moves to another machine or kernel is not damaged, and can be copied while it is in use.
func TestStores_OpenWithThePageSizeOfAnotherMachine(t *testing.T) {
	for _, size := range []int{4 << 10, 16 << 10, 64 << 10} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			dir, copied := t.TempDir(), t.TempDir()
			created, err := bbolt.Open(filepath.Join(dir, FileName), 0o600, &bbolt.Options{PageSize: size})
			if err != nil {
				t.Fatal(err)
			}
			if err := created.Close(); err != nil {
				t.Fatal(err)
			}
			var entries []*raft.Log
			for i := range 100 { // the later ones need several pages
				entries = append(entries, &raft.Log{Index: uint64(i + 1), Term: 1, Data: bytes.Repeat([]byte{1}, i<<10)})
			}
			s := mustOpen(t, dir)
			log := &CheckedLog{LogStore: s.Log}
			if err := errors.Join(log.StoreLogs(entries), CopyLive(dir, copied), s.Close()); err != nil {
				t.Fatal(err)
			}
			for _, dir := range []string{dir, copied} {
				s := mustOpen(t, dir) // verifies every entry
				if err := s.Close(); err != nil || s.Found.Index != 100 {
					t.Errorf("the log in %s ends at index %d (%v), want 100", dir, s.Found.Index, err)
				}
			}
		})
	}
}
