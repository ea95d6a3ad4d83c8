package raftnode

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// brokenStable returns err while it is set.
type brokenStable struct {
	*raft.InmemStore
	err atomic.Pointer[error]
}

func (b *brokenStable) SetUint64(key []byte, val uint64) error {
	if err := b.err.Load(); err != nil {
		return fmt.Errorf("write raft.db: %w", *err)
	}
	return b.InmemStore.SetUint64(key, val)
}

// E9: if the disk is full, a term is stored as soon as there is space, and Raft gets no error, because it would
// panic. Any other error is reported once and stops the node. Close does not have to wait in either case.
func TestStableStore_WaitsForRoom(t *testing.T) {
	for name, cause := range map[string]error{"no room": syscall.ENOSPC, "quota": syscall.EDQUOT, "broken": syscall.EIO} {
		for _, heals := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, heals %v", name, heals), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { keepTerm(t, cause, heals) })
			})
		}
	}
}

func keepTerm(t *testing.T, cause error, heals bool) {
	inner := &brokenStable{InmemStore: raft.NewInmemStore()}
	inner.err.Store(&cause)
	closed := make(chan struct{})
	var reported []error
	s := &stableStore{StableStore: inner, log: hclog.NewNullLogger(), closed: closed,
		fatal: func(err error) { reported = append(reported, err) }}
	returned, ended := false, make(chan struct{})
	go func() {
		defer close(ended)
		if err := s.SetUint64(raftdb.CurrentTermKey, 7); err != nil {
			t.Errorf("Raft got an error: %v", err)
		}
		returned = true
	}()
	synctest.Wait()
	waits := !errors.Is(cause, syscall.EIO)
	if waits != (len(reported) == 0) {
		t.Fatalf("reported %v for %v", reported, cause)
	}
	if !heals || !waits {
		close(closed)
	} else {
		inner.err.Store(nil)
	}
	<-ended
	if kept, _ := inner.GetUint64(raftdb.CurrentTermKey); returned != (heals && waits) || returned != (kept == 7) {
		t.Errorf("returned %v with term %d kept", returned, kept)
	}
}
