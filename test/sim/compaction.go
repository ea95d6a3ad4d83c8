package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/test/simnet"
	"github.com/vtop-log/vtop/topicconfig"
)

// In a compacted run, the oracle identifies a record by the text "value/key", and a tombstone by "/key".

// planCompaction makes the topic of every third run compacted, with passes every few seconds.
func (p *plan) planCompaction(seed uint64) {
	if p.compacted = seed%3 == 0; !p.compacted {
		return
	}
	rng := simnet.Rand(seed, "compaction")
	p.config[topicconfig.CleanupPolicy] = [...]string{"compact", "compact,delete"}[rng.IntN(2)]
	p.config[topicconfig.MaxCompactionLagMs] = fmt.Sprint(500 + rng.IntN(4000))
	p.config[topicconfig.DeleteRetentionMs] = fmt.Sprint(rng.IntN(5000))
	// One host misses several rounds, and the next fault comes at about the time of its return.
	away := time.Duration(3000+rng.IntN(6000)) * time.Millisecond
	at := rng.IntN(2) * rng.IntN(len(p.events))
	p.events[at].after += away - time.Second
	p.events = slices.Insert(p.events, at, event{kind: isolate, host: rng.IntN(p.hosts), n: 1, dur: away})
}

// record makes a record with a value. In a compacted run it gets one of a few keys, which change every five seconds,
// and may become a tombstone.
func (p *producer) record(value string) batch.Record {
	rec := batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}
	if !p.world.plan.compacted {
		return rec
	}
	rec.Key = fmt.Appendf(nil, "%d.%d.%d", p.r.Index, time.Since(p.world.began)/(5*time.Second), p.rng.IntN(16))
	if p.idempotent && p.rng.IntN(3) == 0 {
		rec.Value = nil
		o := p.world.oracle
		o.mu.Lock()
		defer o.mu.Unlock()
		o.tombstones[string(rec.Key)]++
	}
	return rec
}

func textOf(rec batch.Record) string {
	if rec.Key == nil {
		return string(rec.Value)
	}
	return fmt.Sprintf("%s/%s", rec.Value, rec.Key)
}

// removableLocked checks that no deleted key has come back. It returns the offsets of the records that compaction may
// have removed from the final log of a range.
func (o *oracle) removableLocked(r vtop.Range, start vtop.Offset, log map[vtop.Offset]string) map[vtop.Offset]bool {
	offsets, seen := map[string][]vtop.Offset{}, map[string]int{}
	for at, text := range o.values {
		if value, key, ok := strings.Cut(text, "/"); ok && at.r == r {
			offsets[key] = append(offsets[key], at.offset)
			if value == "" {
				seen[key]++
			}
		}
	}
	removable := map[vtop.Offset]bool{}
	for key, all := range offsets {
		last := slices.Max(all)
		// A tombstone whose acknowledgement was lost may have come and gone unseen.
		deleted := o.values[place{r, last}][0] == '/' || seen[key] < o.tombstones[key]
		for _, offset := range all {
			removable[offset] = deleted || log[last] != ""
			if offset >= start && log[offset] != "" && log[last] == "" {
				o.failLocked("I2: range %d has key %s at %d, but not its later record at %d", r.Index, key, offset, last)
			}
		}
	}
	return removable
}

// finishCompaction waits until all ranges are completely compacted, so that the final checks see logs that no longer
// change.
func (w *world) finishCompaction(ctx context.Context) {
	why := ""
	if !w.await(ctx, "compaction to finish", settleLimit, func() bool { why = w.uncompacted(); return why == "" }) {
		w.oracle.fail("at the end: %s", why)
	}
}

func (w *world) uncompacted() string {
	if why := w.missing(); why != "" {
		return why
	}
	st := w.ledger.now()
	for rg := range st.Ranges() {
		plan := compaction.LogOf(st, rg, topicconfig.Parse(w.plan.config)).Plan(time.Now().UnixMilli())
		if plan.Reason != "" || rg.CatalogueEnd < rg.Floor {
			return fmt.Sprintf("range %d is catalogued up to %d, and its next pass is %+v", rg.ID.Index, rg.CatalogueEnd, plan)
		}
		for _, rep := range rg.Replicas {
			if p := w.process(rep.Node); p == nil || !matchesCatalogue(st, p.store.Get(rg.ID)) {
				return fmt.Sprintf("range %d on %s has other segments than the catalogue", rg.ID.Index, rep.Node)
			}
		}
	}
	if w.ledger.now() != st {
		return "the metadata is still changing"
	}
	return ""
}

// matchesCatalogue reports whether a log has all segments of the catalogue, and no leftover outputs.
func matchesCatalogue(st *fsm.State, log *storage.Log) bool {
	if log == nil {
		return false
	}
	have := log.Segments()
	for seg := range st.Catalogue(log.Range()) {
		if !slices.ContainsFunc(have, func(s storage.SegmentInfo) bool { return s.Root == seg.Root }) {
			return false
		}
	}
	prepared, err := log.Compactor().Prepared()
	return err == nil && len(prepared) == 0
}
