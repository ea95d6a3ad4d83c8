package producers

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/repeat"
)

// Twin returns the stored batch that b may be a retry of. Batches below since were restored.
func (t *Table) Twin(b batch.Batch, since vtop.Offset) (twin repeat.Twin, found bool) {
	p := t.set.find(b.ProducerID())
	if p == nil || p.epoch != b.ProducerEpoch() || !p.hasBatchAt(b.BaseSequence()) {
		return repeat.Twin{}, false
	}
	for _, old := range p.current(since) {
		if old.firstSeq == b.BaseSequence() {
			return repeat.Twin{Base: old.base, Last: old.last, Ended: b.IsTransactional() && old.base < p.first}, true
		}
	}
	if since > 0 {
		if old := t.RestoredTwin(b, since); old != nil {
			return repeat.Twin{Base: old.Base, Last: old.Last, Restored: true}, true
		}
	}
	return repeat.Twin{}, false
}

// CheckAfter is CheckSince after the verdict on the twin of b, if it has one. Only a twin can be a duplicate.
func (t *Table) CheckAfter(verdict repeat.Verdict, b batch.Batch,
	since vtop.Offset) (dup *Duplicate, known bool, err error) {
	p := t.set.find(b.ProducerID())
	if p != nil && verdict == repeat.Store {
		return nil, true, t.checkSpan(p, b)
	}
	if p != nil && p.hasBatchAt(b.BaseSequence()) {
		if current := p.current(since); len(current) > 0 {
			since = current[0].base
		}
	}
	return t.check(p, b, since)
}

// hasBatchAt reports whether one of the last batches begins with a sequence number. For most new batches none does,
// which spares them the search for a twin.
func (p *producer) hasBatchAt(sequence int32) bool {
	for i := range p.last[:p.count] {
		if p.last[i].firstSeq == sequence {
			return true
		}
	}
	return false
}

// current returns the batches that the producer may retry: those from since on, and from the last one that has reused a
// sequence number.
func (p *producer) current(since vtop.Offset) []producedBatch {
	from := p.count
	for ; from > 0 && p.last[from-1].base >= since; from-- {
		if from < p.count && batch.AddSequence(p.last[from-1].lastSeq, 1) != p.last[from].firstSeq {
			break
		}
	}
	return p.last[from:p.count]
}
