package kafka

import (
	"errors"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/repeat"
)

// How Produce treats a batch that has the sequence number of other records. Package repeat has the rule.

type reusedPart struct {
	part    *producePart
	batch   batch.Batch
	refusal *repeat.Refusal
}

// setAside reports whether a part was refused for a reused sequence number, and keeps it for admitWaived.
func (a *admission) setAside(part *producePart, b batch.Batch) bool {
	refusal, ok := errors.AsType[*repeat.Refusal](part.result.Err)
	if ok {
		a.reused = append(a.reused, reusedPart{part, b, refusal})
	}
	return ok
}

// admitWaived admits those parts once more if another part has turned out to be a real retry.
func (a *admission) admitWaived() {
	for _, r := range a.reused {
		if r.refusal.Waive(a.at) {
			r.part.reopen()
			_ = a.admit(r.part, r.batch) // the part has the result
		}
	}
}
