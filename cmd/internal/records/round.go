package records

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/batch"
)

// lane is the state of a writer for one range.
type lane struct {
	Written
	sequence int32
	// waiting has the positions in the round of the items that are not stored yet. A batch takes at most most of them.
	waiting []int
	most    int
	// batch has the first count of those items. It is repeated unchanged, so that the node recognizes a duplicate.
	batch batch.Batch
	count int
	// offset and err are the last answer. inDoubt says that an attempt without an answer may have stored the batch.
	offset     int64
	err        error
	inDoubt    bool
	answeredAt time.Time
}

// acknowledge moves past the batch.
func (l *lane) acknowledge() {
	if l.Records == 0 {
		l.First = l.offset
	}
	l.Records += int64(l.count)
	l.Last = l.offset + int64(l.count) - 1
	l.sequence = batch.AddSequence(l.sequence, int32(l.count))
	l.waiting, l.batch, l.inDoubt = l.waiting[l.count:], nil, false
}

// round decides which items a writer sends next. It does no I/O.
type round struct {
	items []item
	lanes []*lane
	// end is the position of the first refused item, or the number of items. refusal is the error for that item.
	end     int
	refusal error
	// barrier is the position of the first item that has failed, even temporarily. No new batch has a later one.
	barrier int
	// movedAt is when a node last accepted or refused a batch, or when the pause after that ends.
	movedAt time.Time
	// timeout limits each request of the next step.
	timeout time.Duration
}

func (w *writer) newRound(items []item) *round {
	r := &round{items: items, end: len(items), movedAt: time.Now()}
	r.moved(w.pausedUntil)
	for at := range items {
		l := w.lanes[items[at].index]
		if l == nil {
			l = &lane{Written: Written{Range: items[at].index}}
			w.lanes[l.Range] = l
		}
		if len(l.waiting) == 0 {
			r.lanes, l.most = append(r.lanes, l), len(items)
		}
		l.waiting = append(l.waiting, at)
	}
	return r
}

func (r *round) moved(at time.Time) {
	if at.After(r.movedAt) {
		r.movedAt = at
	}
}

// open returns the lanes that have an item before the end, or a batch whose fate is unknown.
func (r *round) open() []*lane {
	r.lanes = slices.DeleteFunc(r.lanes, func(l *lane) bool {
		if len(l.waiting) == 0 {
			l.waiting = nil // frees its memory
			return true
		}
		return l.waiting[0] > r.end && !l.inDoubt
	})
	return r.lanes
}

// due sets the barrier, and returns the lanes to send by their leaders.
func (r *round) due(in layout) map[int32][]*lane {
	r.barrier = r.end
	for _, l := range r.lanes {
		if in.leader(l.Range) < 0 {
			l.err = kerr.LeaderNotAvailable
		}
		if l.err != nil {
			r.barrier = min(r.barrier, l.waiting[0])
		}
	}
	due := map[int32][]*lane{}
	for _, l := range r.lanes {
		if leader := in.leader(l.Range); leader >= 0 && (l.waiting[0] <= r.barrier || l.inDoubt) {
			due[leader] = append(due[leader], l)
		}
	}
	return due
}

// stuck returns the failing lane with the earliest item. A step that has got nowhere leaves at least one.
func (r *round) stuck() (first *lane) {
	for _, l := range r.lanes {
		if l.err != nil && (first == nil || l.waiting[0] < first.waiting[0]) {
			first = l
		}
	}
	return first
}

// next returns the records for a lane's next batch, which are at least one, and their codec.
func (r *round) next(l *lane, room int) (spec batch.Spec) {
	last := r.barrier
	if l.waiting[0] == r.barrier { // the others wait for this lane
		last = r.end
	}
	count := 0
	for _, at := range l.waiting[:min(l.most, len(l.waiting))] {
		if room -= r.items[at].encodedSize(); count > 0 && (room < 0 || at > last) {
			break
		}
		count++
	}
	spec.Records = make([]batch.Record, count)
	for i, at := range l.waiting[:count] {
		spec.Records[i], spec.Codec = r.items[at].Record, max(spec.Codec, r.items[at].codec)
	}
	return spec
}

// mark sets the fate of the items in a lane's batch, and returns their size.
func (r *round) mark(l *lane, f fate) (bytes int64) {
	for _, at := range l.waiting[:l.count] {
		r.items[at].fate = f
		bytes += int64(r.items[at].size)
	}
	return bytes
}

// refuse gives a lane up.
func (r *round) refuse(l *lane, err error) {
	if l.waiting[0] < r.end {
		r.end, r.refusal = l.waiting[0], err
	}
	l.waiting = nil
}
