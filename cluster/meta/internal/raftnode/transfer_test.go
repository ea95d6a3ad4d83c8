package raftnode

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A leadership transfer may never end in Raft, which then refuses all proposals. The node reports this and stops
// (M1).
func TestMeta_StuckLeadershipTransferTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fatal := make(chan error, 1)
		w := &transferWatch{fail: func(err error) { fatal <- err }}
		refused := fmt.Errorf("apply: %w", raft.ErrLeadershipTransferInProgress)
		given := func() error {
			select {
			case err := <-fatal:
				return err
			default:
				return nil
			}
		}
		w.note(refused)
		time.Sleep(transferLimit - time.Second)
		w.note(refused)
		w.note(nil) // this transfer has ended; the next one is timed separately
		time.Sleep(time.Minute)
		w.note(refused)
		time.Sleep(transferLimit)
		w.note(refused)
		if err := given(); err != nil {
			t.Fatalf("given up within the limit: %v", err)
		}
		time.Sleep(time.Second)
		w.note(refused)
		if given() == nil {
			t.Fatal("a stuck leadership transfer did not time out")
		}
	})
}
