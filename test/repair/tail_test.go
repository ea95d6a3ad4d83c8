//go:build cluster

package repair

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/test/harness"
)

// rebuiltAfter waits until the damage has given a node's replica a successor that votes.
func (w *unscrubbed) rebuiltAfter(n *harness.Node, damage func()) {
	w.t.Helper()
	old, err := w.ReplicaOn("ledger", 0, n)
	w.must(err)
	damage()
	w.Eventually(60*time.Second, "the replica to be rebuilt", func() error {
		rep, err := w.ReplicaOn("ledger", 0, n)
		if err == nil && rep.ReplicaID == old.ReplicaID {
			err = fmt.Errorf("the replica is %+v", rep)
		}
		return err
	})
	w.WaitInSync("ledger", 60*time.Second)
}

// No CRC covers the epoch of a batch. If the leader sealed a wrong one, its copy would replace the intact ones.
func TestTail_WrongEpochIsNotSealed(t *testing.T) {
	const inEpoch = 14
	w := startUnscrubbed(t, 3, "")
	// A check of a replica moves its last records from the write journal to the file.
	check := func(n *harness.Node) { w.MustCtl("repair", "ledger/0", "--node", n.Name) }
	check(w.stays)
	path := w.file(w.stays, 2)
	intact, err := os.ReadFile(path)
	w.must(err)
	var last int64
	_, err = manifest.Walk(bytes.NewReader(intact), int64(len(intact)), batch.Batch(intact).BaseOffset(),
		func(pos int64, _ batch.Batch) error { last = pos; return nil })
	w.must(err)
	w.stays.KeepsAside("*", "its tail has an epoch that the metadata does not know")
	w.rebuiltAfter(w.stays, func() {
		damaged := bytes.Clone(intact)
		damaged[last+inEpoch] ^= 1
		w.must(os.WriteFile(path, damaged, 0o600))
		w.stays.Ctl("seal", "ledger/0") // it fails if this leader answers
	})
	for _, n := range w.Nodes {
		check(n)
		got, err := os.ReadFile(filepath.Join(w.RangeDir("ledger", 0, n), filepath.Base(path)))
		if err != nil || !bytes.Equal(got, intact) {
			t.Errorf("%s has other bytes than were written: %v", n.Name, err)
		}
	}
	w.wantIntact()
}

// Nobody reads a follower's tail, and a write after the truncation gives the file its full size again.
func TestTail_TruncationIsNoticed(t *testing.T) {
	w := startUnscrubbed(t, 3, "")
	idle, busy := w.others[0], w.others[1]
	w.rebuiltAfter(idle, func() { w.must(os.Truncate(w.file(idle, 2), 0)) })
	busy.KeepsAside("*", "its tail is damaged")
	w.rebuiltAfter(busy, func() {
		w.must(os.Truncate(w.file(busy, 2), 0))
		w.acks = append(w.acks, fill(t, w.Cluster, 1, 1000*4096, 4096, after(w.acks))...)
	})
	w.wantIntact()
}
