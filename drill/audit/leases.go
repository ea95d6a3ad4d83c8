package audit

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// Span is a period in which one node was seen to lead one range in one epoch.
type Span struct {
	Range int32  `json:"range"`
	Node  string `json:"node"`
	Epoch int32  `json:"epoch"`
	// FromMS and ToMS count from the start of the drill.
	FromMS int64 `json:"from_ms"`
	ToMS   int64 `json:"to_ms"`
}

type rangeOf struct {
	topic string
	index int32
}

func ofLease(l *adminapi.Lease) rangeOf { return rangeOf{l.Topic, l.Range} }

// String is TOPIC/INDEX.
func (r rangeOf) String() string { return fmt.Sprintf("%s/%d", r.topic, r.index) }

type epochOf struct {
	r     rangeOf
	epoch int32
}

// Leases remembers which node held which range under which epoch, checks K6, and keeps the spans for a timeline. Its
// methods are safe for concurrent use.
type Leases struct {
	started time.Time

	mu       sync.Mutex
	holders  map[epochOf]string
	highest  map[rangeOf]int32
	spans    []Span
	open     map[rangeOf]int // index of the range's last span
	breaches []Breach
}

// NewLeases returns a Leases whose spans are timed from started.
func NewLeases(started time.Time) *Leases {
	return &Leases{started: started, holders: map[epochOf]string{}, highest: map[rangeOf]int32{},
		open: map[rangeOf]int{}}
}

// maxSpanGap is the longest time between two reports that one span covers. Nothing is known about a longer one, in
// which no node may have responded.
const maxSpanGap = 3 * time.Second

// Saw records the leases that a node reported. The node's metadata may be stale, so an epoch below the highest one
// seen gets no span. Its holder is still checked. A range that cannot take writes gets no span either.
func (l *Leases) Saw(at time.Time, leases []adminapi.Lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ms := at.Sub(l.started).Milliseconds()
	for i := range leases {
		s := &leases[i]
		r := ofLease(s)
		if s.Epoch < l.highest[r] {
			l.heldLocked(r, s.Epoch, s.Holder)
			continue
		}
		l.highest[r] = s.Epoch
		if l.heldLocked(r, s.Epoch, s.Holder); s.Holder == "" || s.State != "serving" || s.Needs != "" {
			delete(l.open, r)
			continue
		}
		n, ok := l.open[r]
		if ok && l.spans[n].Node == s.Holder && l.spans[n].Epoch == s.Epoch &&
			ms-l.spans[n].ToMS <= maxSpanGap.Milliseconds() {
			l.spans[n].ToMS = ms
			continue
		}
		l.open[r] = len(l.spans)
		l.spans = append(l.spans, Span{Range: s.Range, Node: s.Holder, Epoch: s.Epoch, FromMS: ms, ToMS: ms})
	}
}

// heldLocked records the holder of an epoch. It ignores a lease without a holder.
func (l *Leases) heldLocked(r rangeOf, epoch int32, holder string) {
	if holder == "" {
		return
	}
	key := epochOf{r, epoch}
	if before, ok := l.holders[key]; ok && before != holder {
		l.breaches = append(l.breaches, Breachf(K6, "%s: epoch %d was held by %s and by %s", r, epoch, before, holder))
	}
	l.holders[key] = holder
}

// History checks the cluster's own lease history of a range. Call it at the end of a run.
func (l *Leases) History(d *adminapi.LeaseDetail) {
	r := ofLease(&d.Lease)
	l.mu.Lock()
	defer l.mu.Unlock()
	if d.Epoch < l.highest[r] {
		l.breaches = append(l.breaches,
			Breachf(K6, "%s is at epoch %d, but epoch %d was seen before", r, d.Epoch, l.highest[r]))
	}
	l.heldLocked(r, d.Epoch, d.Holder)
	for i, e := range d.Epochs {
		if i > 0 && (e.Epoch <= d.Epochs[i-1].Epoch || e.Start < d.Epochs[i-1].Start) {
			l.breaches = append(l.breaches,
				Breachf(K6, "epoch table of %s: epoch %d at offset %d comes after epoch %d at offset %d", r, e.Epoch, e.Start,
					d.Epochs[i-1].Epoch, d.Epochs[i-1].Start))
		}
	}
	for i, c := range d.Changes { // newest first
		l.heldLocked(r, c.Epoch, c.Holder)
		if i > 0 && c.Epoch > d.Changes[i-1].Epoch {
			l.breaches = append(l.breaches,
				Breachf(K6, "%s went from epoch %d to epoch %d", r, c.Epoch, d.Changes[i-1].Epoch))
		}
	}
}

// Outcome returns the spans, the breaches, and the number of (range, epoch) pairs whose holder was seen.
func (l *Leases) Outcome() (spans []Span, breaches []Breach, seen int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]Span{}, l.spans...), append([]Breach(nil), l.breaches...), int64(len(l.holders))
}

// Now returns the number of ranges that each node leads, as "n1:2 n3:1".
func (l *Leases) Now() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	by := map[string]int{}
	for _, i := range l.open {
		by[l.spans[i].Node]++
	}
	var parts []string
	for _, node := range slices.Sorted(maps.Keys(by)) {
		parts = append(parts, fmt.Sprintf("%s:%d", node, by[node]))
	}
	return strings.Join(parts, " ")
}
