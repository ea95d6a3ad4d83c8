package meta

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/fsm"
)

// I13: on a full disk, the second half of raft.db's reserve is only for commands that free space or keep ranges
// available.
func TestMeta_LowReserveIsForUrgentCommands(t *testing.T) {
	m := &Meta{}
	m.stores.Store(&stores{})
	for _, c := range []struct {
		what string
		full bool
		left int64
		cmd  fsm.Command
		want bool
	}{
		{"floors while there is room", false, 0, &fsm.ReportFloors{}, true},
		{"floors with most of the reserve", true, raftReserve, &fsm.ReportFloors{}, true},
		{"floors with a low reserve", true, raftReserveLow - 1, &fsm.ReportFloors{}, false},
		{"group offsets with a low reserve", true, 1, &fsm.UpdateGroups{}, false},
		{"a new topic with a low reserve", true, 1, &fsm.CreateTopic{}, false},
		{"a deletion with a low reserve", true, 1, &fsm.DeleteTopic{}, true},
		{"a lease with a low reserve", true, 1, &fsm.GrantLeases{}, true},
		{"an epoch with a low reserve", true, 1, &fsm.StartEpochs{}, true},
	} {
		m.db().room.full.Store(c.full)
		m.db().room.left.Store(c.left)
		if err := m.hasRoomFor(c.cmd); (err == nil) != c.want {
			t.Errorf("%s: %v, want it accepted: %v", c.what, err, c.want)
		}
	}
}

// raft.db has its reserve from the start, and the reserve does not change the contents of the file.
func TestStores_OwnAReserve(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "raft")
	s := mustOpen(t, dir)
	f, err := os.Open(filepath.Join(dir, raftDBName))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if allocated(f) == 0 {
		t.Skip("did not run: this system does not say how much is allocated")
	}
	if left := s.room.left.Load(); left < raftReserve {
		t.Errorf("raft.db owns %d bytes that it does not use, want %d", left, raftReserve)
	}
	s.refill(hclog.NewNullLogger())
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	if err := mustOpen(t, dir).close(); err != nil {
		t.Fatal(err)
	}
}

// One full disk must not stop topic creation and offset commits in the entire cluster.
func TestMeta_LeaderWithALowReserveTransfersLeadership(t *testing.T) {
	w := newCluster(t, "n1", "n2", "n3")
	full := w.leader()
	room := &full.meta.db().room
	// refill no longer finds the file, and so keeps the values below. Raft still has the file open.
	if err := os.Rename(room.path, room.path+".moved"); err != nil {
		t.Fatal(err)
	}
	w.until("another leader", func() bool {
		room.full.Store(true)
		room.left.Store(0)
		return w.leader() != full
	})
}
