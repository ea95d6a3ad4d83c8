package sim

import (
	"bytes"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/simnet"
	"github.com/vtop-log/vtop/topicconfig"
)

// planTiering makes the topic of every third run tiered. Its segments leave the disks within seconds.
func (p *plan) planTiering(seed uint64) {
	if p.tiered = seed%3 == 1; !p.tiered {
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

// compareTiered reads a restored range from its leader, as a client does.
func (w *world) compareTiered(rg *fsm.Range, want []byte, expires bool) error {
	leader := w.process(rg.Lease.Holder)
	if leader == nil {
		return vtop.ErrNotLeader
	}
	var got []byte
	for at := rg.Start(); at < rg.Floor; {
		res, err := leader.engine().Fetch(rg.ID, vtop.FetchSpec{Offset: at, AtLeastOne: true, ClientEpoch: vtop.AnyEpoch,
			LastFetchedEpoch: -1, Wait: true}, nil)
		if err != nil || len(res.Dst) == 0 {
			return fmt.Errorf("no batch at offset %d: %v", at, err)
		}
		got, at = append(got, res.Dst...), batch.Batch(res.Dst).LastOffset()+1
	}
	if !bytes.HasSuffix(want, got) || len(got) < len(want) && !expires {
		return fmt.Errorf("a client reads %d bytes that differ from the %d of the point", len(got), len(want))
	}
	return nil
}
