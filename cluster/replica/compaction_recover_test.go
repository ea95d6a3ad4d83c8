package replica

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
)

// recoverMetadata stops all nodes, and does what 'vtopd recover' does on a node whose metadata is old. Node d survives
// too, as a place for repairs.
func (c *table) recoverMetadata(old *fsm.State, on vtop.NodeName, others ...vtop.NodeName) {
	c.t.Helper()
	if c.nodes[on] == nil {
		c.killAll()
		c.start(on)
	}
	log := c.nodes[on].store.Get(c.id)
	end, _, runs := log.Position()
	disk := fsm.SurvivingReplica{ID: log.ReplicaID(), Start: log.Start(), End: end, Runs: runs}
	c.killAll()
	next, _, err := old.Recover(c.state().Index()+1, fsm.Survivor{Node: on, Generation: vtop.Generation(1).Next(7),
		RaftID: string(on), Others: append(others, "d"), Replicas: map[vtop.Range]fsm.SurvivingReplica{c.id: disk}})
	if err != nil {
		c.t.Fatal(err)
	}
	c.ledger.state, c.ledger.snapshot, c.ledger.cmds = next, next, make([]fsm.Command, next.Index())
	c.restart(on)
	c.restart("d")
}

func (c *table) killAll() {
	for _, n := range c.alive() {
		c.kill(n.name)
	}
}

func (c *table) elect(name vtop.NodeName) {
	c.t.Helper()
	c.grant(name, c.id)
	c.until("the candidate to lead", func() bool { return c.nodes[name].engine.Metrics().Leading == 1 })
}

// The metadata loses a segment and two rounds. Nodes a and b have their results, and c has none of them.
func TestCompaction_RecoveredMetadataIsOlderThanTheDisks(t *testing.T) {
	t.Parallel()
	for name, survivors := range map[string][]vtop.NodeName{ // the first one leads
		"the only survivor is ahead": {"a"},
		"all survivors are ahead":    {"a", "b"},
		"the leader is ahead":        {"a", "c"},
		"the follower is ahead":      {"c", "a"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTable(t)
			c.segments("x=1 y=1", "z=1")
			c.sealOn("c")
			old := c.state()
			c.missRounds("c", "x y=2")
			c.recoverMetadata(old, survivors[0], survivors[1:]...)
			for _, name := range survivors[1:] {
				c.restart(name)
			}
			c.elect(survivors[0])
			c.awaitCatalogue()
			c.want("2:z=1 4:y=2")

			c.move(c.id, slices.Concat(survivors, []vtop.NodeName{"d"})...)
			c.segments("z=2")
			c.compact()
			c.elect("d")
			c.want("4:y=2 5:z=2")
		})
	}
}

// Node c has all records, but the only copies of the catalogue's segments are lost with a and b.
func TestCompaction_MetadataIsRecoveredWithAnOutdatedReplica(t *testing.T) {
	c := newTable(t)
	c.segments("x=1 x=2 y=1")
	c.compact()
	c.segments("x w=1")
	c.sealOn("c")
	c.missRounds("c")
	c.recoverMetadata(c.state(), "c")
	c.elect("c")
	c.move(c.id, "c", "d")
	c.compact()
	c.elect("d")
	c.want("2:y=1 3:x 4:w=1")
}

// I2: node a returns with the results of lost rounds after the other nodes have compacted the range again.
func TestCompaction_ReplicaWithLostRoundsReturnsTooLate(t *testing.T) {
	c := newTable(t)
	c.segments("x=1", "x y=1")
	c.sealOn("b")
	c.sealOn("c")
	old := c.state()
	before, _ := c.rangeOf(c.id).On("a")
	c.kill("b")
	rng := rand.New(rand.NewPCG(1, 1))
	unswitched := crashFS(c.cluster, "b").CrashClone(rng, vfs.AnyPolicy(rng))
	c.restart("b")
	c.missRounds("c")
	c.kill("b")
	c.fs["b"] = unswitched
	c.recoverMetadata(old, "c", "a", "b")
	c.restart("b")
	c.elect("c")
	c.segments("y=2")
	c.compact()

	c.restart("a")
	c.until("the replica to be marked as lost", func() bool {
		rep, ok := c.rangeOf(c.id).On("a")
		return !ok || rep.ID != before.ID
	})
	c.move(c.id, "a", "b", "c")
	c.awaitCatalogue()
	c.elect("a")
	c.want("1:x 3:y=2")
}

func TestCatalogue_ContinuesAfterItsLastEntriesWereLost(t *testing.T) {
	c := newTable(t)
	c.set("cleanup.policy", "delete")
	old := c.state()
	c.segments("x=1")
	c.recoverMetadata(old, "a", "b", "c")
	c.restart("b")
	c.restart("c")
	c.elect("a")
	c.segments("x=2")
	c.awaitCatalogue()
}
