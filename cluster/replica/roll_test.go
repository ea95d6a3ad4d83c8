package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// newAgingTable returns a table whose topic has the given settings, and was created at the given time from now.
func newAgingTable(t *testing.T, created time.Duration, config map[string]string) *table {
	c := newTable(t)
	create := &fsm.CreateTopic{ID: uuid(), Name: "aging", Config: config, Ranges: [][]vtop.NodeName{{"a", "b", "c"}},
		At: c.now().Add(created).UnixMilli()}
	c.mustPropose(create)
	c.topic = create.ID
	c.id = c.r(0)
	for _, name := range create.Ranges[0] {
		c.await("the replica", func() bool { return c.nodes[name].store.Get(c.id) != nil })
	}
	c.lead("a", c.id)
	return c
}

// restartInTurn advances the wall clocks by 20 minutes, n times. Each time, the leader restarts and loses its lease.
func (c *table) restartInTurn(n int) {
	c.t.Helper()
	nodes := []vtop.NodeName{"a", "b", "c"}
	for range n {
		c.ahead.Add(int64(20 * time.Minute))
		old := c.leader().name
		c.kill(old)
		c.restart(old)
		c.lead(nodes[(slices.Index(nodes, old)+1)%3], c.id)
		c.until("closed segments to be catalogued", func() bool {
			base, _ := tailOf(c.leader().store.Get(c.id))
			return c.rangeOf(c.id).CatalogueEnd >= base
		})
	}
}

func (c *table) wantSealedTo(want vtop.Offset) {
	c.t.Helper()
	c.duties(c.leader().name)
	if base, _ := tailOf(c.leader().store.Get(c.id)); base != want {
		c.t.Fatalf("the tail begins at offset %d, want %d", base, want)
	}
}

// No process runs for as long as any of the limits, and the records have timestamps from 1970.
func TestRoll_RetentionIsOnTimeAcrossRestarts(t *testing.T) {
	c := newAgingTable(t, 0, map[string]string{"retention.ms": "3000000"}) // 50 minutes
	c.put("x=1")
	c.restartInTurn(2)
	c.wantSealedTo(0)
	c.restartInTurn(1)
	c.wantSealedTo(1)
	c.put("x=2")
	c.restartInTurn(2)
	c.wantSealedTo(1)
	c.want("0:x=1 1:x=2")
	c.restartInTurn(1)
	c.wantSealedTo(2)
	c.until("the first record to expire", func() bool { return c.rangeOf(c.id).LogStart == 1 })
	c.want("1:x=2")
}

func TestRoll_CompactionIsOnTimeAcrossRestarts(t *testing.T) {
	c := newAgingTable(t, 0, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "3600000",
		"delete.retention.ms": "1800000"})
	c.put("x=1 x y=1")
	c.restartInTurn(3)
	c.compact()
	c.want("1:x 2:y=1")
	c.restartInTurn(2)
	c.compact()
	c.want("2:y=1")
}

func TestRoll_WrongClocks(t *testing.T) {
	config := map[string]string{"segment.ms": "1800000"}
	t.Run("a clock in doubt closes nothing", func(t *testing.T) {
		c := newAgingTable(t, 0, config)
		c.put("x=1")
		c.doubt.Store(true)
		c.restartInTurn(2)
		c.wantSealedTo(0)
		c.doubt.Store(false)
		c.wantSealedTo(1)
	})
	t.Run("a stored time in the future delays nothing", func(t *testing.T) {
		c := newAgingTable(t, 1000*time.Hour, config)
		c.put("x=1")
		c.restartInTurn(2)
		c.wantSealedTo(1)
	})
}

// An idle range is not visited, so the deadline of its tail must be in its alarm.
func TestRoll_AlarmHasTheDeadlineOfAnInheritedTail(t *testing.T) {
	c := newAgingTable(t, 0, map[string]string{"segment.ms": "1800000"})
	c.put("x=1")
	c.restartInTurn(1)
	e := c.leader().engine
	topic, _ := c.state().Topic(c.topic)
	want := time.UnixMilli(topic.CreatedAt).Add(30 * time.Minute)
	if got := e.replicaDuties(t.Context(), e.slots.get(c.id, false)); !got.expiry.Equal(want) {
		t.Errorf("the alarm is %+v, want the time %s", got, want)
	}
}
