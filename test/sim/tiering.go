package sim

import (
	"fmt"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/simnet"
	"github.com/vtop-log/vtop/topicconfig"
)

// planTiering makes the topic of every third run tiered. Its segments leave the disks within seconds.
func (p *plan) planTiering(seed uint64) {
	if p.tiered = seed%3 == 1 && !p.compacted; !p.tiered {
		return
	}
	rng := simnet.Rand(seed, "tiering")
	p.config[topicconfig.RemoteStorageEnable] = "true"
	p.config[topicconfig.LocalRetentionMs] = fmt.Sprint(rng.IntN(2000))
	p.config[topicconfig.SegmentMs] = fmt.Sprint(500 + rng.IntN(2000))
}

// startLocked checks the log start that clients see. Only retention moves it, and never back.
func (o *oracle) startLocked(index uint64, was, now *fsm.Range) {
	_, expires := o.world.plan.config[topicconfig.RetentionBytes]
	if now.Start() < was.Start() || now.Start() > was.Start() && o.world.plan.tiered && !expires {
		o.failLocked("K3: range %d at %d: clients see the log start move from %d to %d", now.ID.Index, index, was.Start(),
			now.Start())
	}
}

// noteTier checks that the store has the object of every tiered segment of a state.
func (b *bucket) noteTier(st *fsm.State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tiered = map[string]bool{}
	for seg := range st.TieredSegments() {
		key := archive.Places(b.world.cluster, seg)[0].Key
		if b.tiered[key] = true; int64(len(b.content[key])) != seg.Size {
			b.world.oracle.fail("a segment is tiered, but its object %s has %d bytes", key, len(b.content[key]))
		}
	}
}
