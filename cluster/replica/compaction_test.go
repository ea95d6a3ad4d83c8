package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

func TestCompaction_EveryReplicaComputesTheSameSegments(t *testing.T) {
	c := newTable(t)
	c.noCopies.Store(true)
	c.segments("x=1 y=1 z=1", "x=2 y")
	c.sealOn("b")
	c.sealOn("c")
	c.put("x=3")
	c.compact()
	c.want("2:z=1 3:x=2 4:y 5:x=3")
	c.until("the metrics to count the pass", func() bool {
		saved := uint64(c.rangeOf(c.id).Compaction.SavedBytes)
		return c.metrics("a").Passes == 1 && c.metrics("b").Computed > 0 && saved > 0 && c.metrics("b").SavedBytes == saved
	})
	c.skipDays(30) // longer than retention.ms, which does not apply
	c.compact()
	c.want("2:z=1 3:x=2 5:x=3")
}

// In Kafka the last record is in the active segment, which is never compacted. Groups of librdkafka and kafka-go commit
// only offsets of records, so they would lag permanently without it.
func TestCompaction_KeepsTheLastRecordUntilAnotherFollows(t *testing.T) {
	c := newTable(t)
	c.segments("a=1 b=1")
	c.lead("b", c.id)
	c.segments("a c=1 c")
	c.compact()
	c.want("1:b=1 2:a 4:c")
	c.skipDays(2)
	c.compact()
	c.want("1:b=1 4:c")
	c.lead("c", c.id)
	c.compact()
	c.want("1:b=1 4:c")
	c.put("d=1")
	c.until("the floor", func() bool { return c.rangeOf(c.id).Floor == 6 })
	c.compact()
	c.want("1:b=1 5:d=1")
}

// I9: other parameters simulate another version of a compressor.
func TestCompaction_FollowerWithAnotherRootCopies(t *testing.T) {
	c := newTable(t)
	c.kill("c")
	c.onAsk(func(_ vtop.NodeName, cmd *fsm.CompactSegments) error {
		cmd.Round.From = cmd.Round.To
		return nil
	})
	c.segments("x=1 y=1", "x=2")
	c.compact()
	if m := c.metrics("b"); m.Copied == 0 || m.Computed != 0 {
		t.Errorf("metrics of the follower: %+v", m)
	}
}

// I1: the catalogue never lists a segment that only a minority has.
func TestCompaction_WaitsForAMajorityAndReportsIt(t *testing.T) {
	t.Parallel()
	c := newTable(t, func(cfg *Config) { cfg.RepairHold = time.Millisecond })
	c.onAsk(func(vtop.NodeName, *fsm.CompactSegments) error { return vtop.ErrNoSpace })
	c.segments("x=1", "x=2")
	c.until("compaction to be stuck", func() bool {
		if c.rangeOf(c.id).Compacted() {
			t.Fatal("I1: the round was registered without a majority")
		}
		return c.metrics("a").Stuck == 1
	})
	if why := fmt.Sprint(c.leader().engine.Compactor.Stuck()[c.id]); !strings.Contains(why, vtop.ErrNoSpace.Error()) {
		t.Errorf("stuck because: %s", why)
	}
	c.beforeAsk.Store(nil)
	c.compact()
	c.until("the report to end", func() bool { return c.metrics("a").Stuck == 0 })
}

// I1: a follower confirms a round and loses power. Then the round is accepted, and the leader's disk is lost.
func TestCompaction_ConfirmedOutputsSurviveTheLeader(t *testing.T) {
	c := newTable(t)
	c.kill("c")
	var delayed atomic.Pointer[fsm.CompactSegments]
	c.refuse(func(cmd fsm.Command) error {
		if round, ok := cmd.(*fsm.CompactSegments); ok {
			delayed.CompareAndSwap(nil, round)
			return transport.ErrUnreachable
		}
		return nil
	})
	c.segments("x=1 y=1", "x=2")
	c.until("the proposal", func() bool { return delayed.Load() != nil })
	c.powerCut(rand.New(rand.NewPCG(1, 1)), "a", "b")
	c.restart("b")
	for range 20 { // chances to discard the outputs by mistake
		c.nudge()
		time.Sleep(time.Millisecond)
	}
	c.refuse(nil)
	c.mustPropose(delayed.Load())
	c.restart("c")
	c.lead("b", c.id)
	c.compact()
	c.want("1:y=1 2:x=2")
	if m := c.metrics("b"); m.Computed != 0 {
		t.Errorf("the follower computed the outputs again: %+v", m)
	}
}

func TestCompaction_InterruptedRoundLeavesNoFiles(t *testing.T) {
	for _, row := range []struct {
		name      string
		interrupt func(*table)
		want      string
	}{
		{"the lease moves", func(c *table) { c.lead("b", c.id) }, "1:y=1 3:x=3"},
		{"the policy changes", func(c *table) { c.set("cleanup.policy", "delete") }, "0:x=1 1:y=1 2:x=2 3:x=3"},
		{"the policy changes and the lease moves", func(c *table) {
			c.set("cleanup.policy", "delete")
			c.lead("b", c.id)
		}, "0:x=1 1:y=1 2:x=2 3:x=3"},
		{"a client deletes an input", func(c *table) {
			c.mustPropose(&fsm.MoveLogStart{Range: c.id, Epoch: c.rangeOf(c.id).LastEpoch, Start: 2})
		}, "3:x=3"},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := newTable(t)
			c.segments("x=1 y=1", "x=2 x=3")
			resume := c.pauseRound()
			row.interrupt(c)
			resume()
			if topic, _ := c.state().Topic(c.topic); topic.Config["cleanup.policy"] == "compact" {
				c.compact()
			}
			c.awaitCatalogue()
			c.want(row.want)
		})
	}
}

func TestCompaction_LongPassTakesSeveralRounds(t *testing.T) {
	t.Parallel()
	c := newTable(t)
	c.kill("c")
	c.segments("y=1")
	for range fsm.MaxCompactionInputs {
		c.put("x=1")
		if _, err := c.leader().store.Get(c.id).CloseTail(c.rangeOf(c.id).LastEpoch); err != nil {
			t.Fatal(err)
		}
	}
	c.segments("x=2")
	c.noCopies.Store(true)
	c.compact()
	c.want(fmt.Sprintf("0:y=1 %d:x=2", fsm.MaxCompactionInputs+1))
}

// missRounds stops a node, and compacts twice without it. The second round removes the tombstone of x, which
// must not be the last record.
func (c *table) missRounds(name vtop.NodeName, segments ...string) {
	c.t.Helper()
	c.kill(name)
	c.segments(segments...)
	c.compact()
	c.skipDays(2)
	c.compact()
}

// The log of the returning replica ends inside a merged segment.
func TestCompaction_ReplicaReturnsAfterSeveralRounds(t *testing.T) {
	for name, back := range map[string]func(*table){
		"as a follower":  func(c *table) { c.restart("c"); c.awaitCatalogue() },
		"as a candidate": func(c *table) { c.kill("a"); c.restart("c") },
		"after a client deleted its records": func(c *table) {
			c.mustPropose(&fsm.MoveLogStart{Range: c.id, Epoch: c.rangeOf(c.id).LastEpoch, Start: 3})
			c.restart("c")
			c.awaitCatalogue()
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTable(t)
			c.segments("x=1")
			c.sealOn("c")
			c.put("y=1")
			c.await("the record", func() bool { return c.nodes["c"].store.Get(c.id).Durable() == 2 })
			c.missRounds("c", "y=2 y=3", "x", "w=1")
			back(c)
			c.grant("c", c.id)
			c.until("c to lead", func() bool { return c.nodes["c"].engine.Metrics().Leading == 1 })
			retry := c.answer(c.leader().send(c.id, -1, keyed(&batch.Producer{ID: 1, Sequence: 4}, "x")))
			if retry.Err != nil || retry.Base != 4 {
				t.Fatalf("the retry of a removed batch: %+v", retry)
			}
			c.put("z=1")
			c.want("3:y=3 5:w=1 6:z=1")
		})
	}
}

func TestCompaction_OldLeaderReturnsWithDivergentRecords(t *testing.T) {
	c := newTable(t)
	c.segments("x=1")
	c.leader().isolate()
	c.answer(c.leader().send(c.id, 1, keyed(nil, "u=1 u=2 u=3 u=4 u=5")))
	c.kill("a")
	c.lead("b", c.id)
	c.segments("x=2")
	c.compact()
	c.restart("a")
	c.awaitCatalogue()
	c.lead("a", c.id)
	c.want("1:x=2")
}

// I2: a consumer must not get a value whose tombstone is gone on the other replicas.
func TestCompaction_OutdatedSegmentIsNotServed(t *testing.T) {
	c := newTable(t, func(cfg *Config) { cfg.RepairHold = time.Millisecond })
	c.segments("x=1", "x y=1")
	c.sealOn("c")
	c.missRounds("c")
	c.noCopies.Store(true)
	c.restart("c")
	c.lead("c", c.id)
	c.put("z=1")
	if len(c.fetch(0)) != 0 || len(c.fetch(3)) == 0 {
		t.Fatal("I2: the leader must serve its tail, and not its outdated segments")
	}
	c.until("the replica to report it", func() bool { return c.metrics("c").Stuck == 1 })
	c.noCopies.Store(false)
	c.awaitCatalogue()
	c.want("2:y=1 3:z=1")
}

func TestCompaction_RangeIsRecoveredFromAnOutdatedReplica(t *testing.T) {
	c := newTable(t)
	c.segments("x=1 x=2 y=1")
	c.compact()
	c.missRounds("c", "x w=1")
	c.kill("a")
	c.kill("b")
	c.restart("c")
	rg := c.rangeOf(c.id)
	kept, _ := rg.On("c")
	c.mustPropose(&fsm.RecoverRange{Range: c.id, Keep: kept.ID, Config: rg.ConfigVersion, Epoch: rg.LastEpoch, From: 3,
		To: 5, Reason: "test"})
	c.lead("c", c.id)
	c.sequence = 3
	c.segments("y=2")
	c.move(c.id, "c", "d")
	c.compact()
	c.want("1:x=2 3:y=2")
}

func TestCompaction_ReplicaIsAddedDuringARound(t *testing.T) {
	c := newTable(t)
	c.segments("x=1 x=2")
	c.compact()
	c.segments("x=3 y=1")
	resume := c.pauseRound()
	c.move(c.id, "a", "b", "d")
	resume()
	c.compact()
	c.lead("d", c.id)
	c.want("2:x=3 3:y=1")
}

// A repair cannot reach its source until a round has replaced the segments on its list.
func TestCompaction_RepairListsTheSegmentsAgain(t *testing.T) {
	c := newTable(t)
	c.segments("x=1", "x=2", "x=3")
	resume := c.pauseRound()
	c.nodes["d"].cutOff("b")
	c.mustPropose(&fsm.SetTargets{Items: []fsm.RangeTarget{{Range: c.id, Nodes: []vtop.NodeName{"a", "b", "d"},
		Transfer: fsm.Transfer{Sources: []vtop.NodeName{"b"}, Origin: fsm.OriginOperator}}}})
	var job *fsm.RepairJob
	c.until("the repair to have its list", func() bool {
		job, _ = c.state().ActiveRepair(c.id, "d")
		return job.Step == fsm.RepairTransferring
	})
	resume()
	c.compact()
	c.nodes["d"].rejoin()
	c.awaitRepaired(job.ID)
	c.awaitCatalogue()
}

func TestCompaction_WaitsForARepair(t *testing.T) {
	c := newTable(t)
	c.kill("d")
	c.segments("x=1", "x=2")
	report := c.repairing(c.id, "d")
	if err := c.leader().catchUp(waiting(t)); err != nil {
		t.Fatal(err)
	}
	c.wantNoPass("a repair has yet to copy the segments")
	report(2)
	c.compact()
}

func TestCompaction_HolesAreFilled(t *testing.T) {
	for name, before := range map[string]func(*table){
		"in an input":  func(c *table) { c.sealOn("c") },
		"in an output": (*table).compact,
	} {
		t.Run(name, func(t *testing.T) {
			c := newTable(t)
			c.segments("x=1", "x=2 y="+strings.Repeat("1", 100))
			before(c)
			log := c.nodes["c"].store.Get(c.id)
			base := log.Segments()[len(log.Segments())-2].Base
			c.flip("c", c.id, base)
			if err := log.VerifySegment(waiting(t), base); !errors.Is(err, vtop.ErrDamaged) {
				t.Fatalf("the flipped bit: %v", err)
			}
			c.compact()
			c.segments("y=2")
			c.compact()
			c.lead("c", c.id)
			c.want("1:x=2 3:y=2")
		})
	}
}

func TestCompaction_FollowsTheSettings(t *testing.T) {
	c := newTable(t)
	c.set("cleanup.policy", "delete")
	c.segments("x=1 x=2")
	c.wantNoPass("the policy is delete")
	c.set("min.compaction.lag.ms", "3600000")
	c.set("cleanup.policy", "compact")
	c.wantNoPass("the records are too young")
	c.doubt.Store(true)
	c.skipDays(1)
	c.wantNoPass("the clock is not trusted")
	c.doubt.Store(false)
	c.compact()
	c.want("1:x=2")

	c.set("min.compaction.lag.ms", "0")
	c.set("min.cleanable.dirty.ratio", "1")
	c.set("max.compaction.lag.ms", "100")
	c.put("x=3")
	c.until("the tail to be compacted", func() bool { return c.rangeOf(c.id).Compaction.End == 3 })

	c.set("cleanup.policy", "compact,delete")
	c.skipDays(30)
	c.until("retention to delete all", func() bool { return c.rangeOf(c.id).LogStart == 3 })
	c.awaitCatalogue()
}
