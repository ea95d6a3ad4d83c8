package meta

import (
	"os"
	"testing"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
)

// I13: on a full disk, the second half of raft.db's reserve is only for commands that free space or keep ranges
// available.
func TestMeta_LowReserveIsForUrgentCommands(t *testing.T) {
	m := &Meta{process: &process{}}
	m.stores.Store(&raftdb.DB{})
	for _, c := range []struct {
		what string
		full bool
		left int64
		cmd  fsm.Command
		want bool
	}{
		{"floors while there is room", false, 0, &fsm.ReportFloors{}, true},
		{"floors with most of the reserve", true, diskreserve.RaftLog, &fsm.ReportFloors{}, true},
		{"floors with a low reserve", true, diskreserve.RaftLogLow - 1, &fsm.ReportFloors{}, false},
		{"group offsets with a low reserve", true, 1, &fsm.UpdateGroups{}, false},
		{"a new topic with a low reserve", true, 1, &fsm.CreateTopic{}, false},
		{"a deletion with a low reserve", true, 1, &fsm.DeleteTopic{}, true},
		{"a lease with a low reserve", true, 1, &fsm.GrantLeases{}, true},
		{"an epoch with a low reserve", true, 1, &fsm.StartEpochs{}, true},
	} {
		m.db().Reserve.Full.Store(c.full)
		m.db().Reserve.Left.Store(c.left)
		if err := m.hasRoomFor(c.cmd); (err == nil) != c.want {
			t.Errorf("%s: %v, want it accepted: %v", c.what, err, c.want)
		}
	}
}

// One full disk must not stop topic creation and offset commits in the entire cluster.
func TestMeta_LeaderWithALowReserveTransfersLeadership(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "n1", "n2", "n3")
	full := w.leader()
	room := &full.meta.db().Reserve
	// refill no longer finds the file, and so keeps the values below. Raft still has the file open.
	path := full.meta.db().Path()
	if err := os.Rename(path, path+".moved"); err != nil {
		t.Fatal(err)
	}
	w.until("another leader", func() bool {
		room.Full.Store(true)
		room.Left.Store(0)
		return w.leader() != full
	})
}
