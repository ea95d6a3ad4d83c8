package history

import (
	"cmp"
	"maps"
	"slices"
)

// Log is a range after all producers have stopped and all timeouts have passed.
type Log struct {
	// Start is the log start. Retention may have deleted the records below it.
	Start, Stable, HighWatermark int64
	// Visible has the transactions' records that a read_committed reader gets from Start on. Pass those of a
	// read_uncommitted reader to Stored.
	Visible []Record
}

// Group is a consumer group at the same time as the logs.
type Group struct {
	// Offset is the committed offset, or 0 without one.
	Offset int64
	// Unstable says that a transaction still has a pending offset.
	Unstable bool
}

// Totals count what a history has, to detect a run that tests nothing.
type Totals struct{ Committed, Aborted, Unknown, Read int }

// Totals counts the transactions by what their clients know, and the records that readers got.
func (h *Transactions) Totals() (n Totals) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.all {
		switch t.outcome {
		case committed:
			n.Committed++
		case unknown:
			n.Unknown++
		default:
			n.Aborted++
		}
	}
	for _, r := range h.readers {
		n.Read += len(r.got)
	}
	return n
}

// Check compares the history with the logs of all ranges and with the groups. It returns all violations so far. The
// producers may continue afterwards.
func (h *Transactions) Check(logs []Log, groups map[string]Group) []Violation {
	h.mu.Lock()
	c := &check{Transactions: h, logs: logs, visible: map[*write]bool{}, outcomes: map[*Transaction]outcome{}}
	for i := range logs {
		c.log(i)
	}
	for _, t := range h.all {
		c.transaction(t)
	}
	if c.sum != 0 {
		h.reportLocked(SumChanged, "the committed transfers add up to %+d", c.sum)
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		c.group(name, groups[name])
	}
	h.mu.Unlock()
	return h.Violations()
}

// check is the state of one Check. It holds the history's lock.
type check struct {
	*Transactions
	logs    []Log
	visible map[*write]bool
	// outcomes has what became of each transaction. It stays unknown if retention has deleted the evidence.
	outcomes map[*Transaction]outcome
	sum      int64
}

func (c *check) log(rangeIndex int) {
	log := c.logs[rangeIndex]
	if log.Stable != log.HighWatermark {
		c.reportLocked(Hanging, "range %d is stable up to %d, but its high watermark is %d", rangeIndex, log.Stable,
			log.HighWatermark)
	}
	latest := map[string]*write{}
	for _, rec := range log.Visible {
		w := c.locateLocked(rangeIndex, rec)
		if w == nil {
			continue
		}
		id := w.of.producer.id
		if before := latest[id]; before != nil && before.order > w.order {
			c.reportLocked(Reordered, "%s at %s was written before %s at offset %d", w.value, w.place, before.value,
				before.offset)
		}
		latest[id], c.visible[w] = w, true
		c.sum += w.amount
	}
}

func (c *check) expired(w *write) bool { return w.offset >= 0 && w.offset < c.logs[w.rangeIndex].Start }

// evidence returns a record of a transaction that was readable, and one that the final log should have but hides.
func (c *check) evidence(t *Transaction) (shown, hidden *write) {
	for _, w := range t.writes {
		if c.visible[w] || slices.ContainsFunc(c.readers, func(r *Reader) bool { return r.got[w] }) {
			shown = cmp.Or(shown, w)
		}
		if !c.visible[w] && !c.expired(w) {
			hidden = cmp.Or(hidden, w)
		}
	}
	return shown, hidden
}

func (c *check) transaction(t *Transaction) {
	shown, hidden := c.evidence(t)
	result := t.outcome
	switch {
	case result == open || result == aborted:
		if result = aborted; shown != nil {
			c.reportLocked(AbortedRead, "%s at %s was readable, but its transaction did not commit", shown.value, shown.place)
		}
	case shown != nil && hidden != nil:
		c.reportLocked(Torn, "%s at %s was readable, but %s at %s is not", shown.value, shown.place, hidden.value,
			hidden.place)
	case result == committed && hidden != nil:
		c.reportLocked(LostWrite, "%s at %s is not readable, but its commit was acknowledged", hidden.value, hidden.place)
	case shown != nil:
		result = committed
	case hidden != nil:
		result = aborted
	}
	if c.outcomes[t] = result; result != committed {
		return
	}
	if t.zombie {
		c.reportLocked(FencedCommit, "%s asked to commit after the next producer had started", t.name)
	}
	for _, w := range t.writes {
		if c.expired(w) && !c.visible[w] {
			c.sum += w.amount
		}
		for _, r := range c.readers {
			if r.skipped(w) {
				c.reportLocked(Skipped, "%s did not get %s at %s", r.name, w.value, w.place)
			}
		}
	}
}

// group checks that the committed transactions have processed exactly the inputs below the group's offset, each once.
func (c *check) group(name string, g Group) {
	if g.Unstable {
		c.reportLocked(Hanging, "group %s still has a pending offset", name)
	}
	by, possible := map[int64]*Transaction{}, map[int64]bool{}
	for _, t := range c.all {
		inputs, consumes := t.inputs[name]
		if !consumes || c.outcomes[t] == aborted {
			continue
		}
		from, to, certain := inputs[0], inputs[1], c.outcomes[t] == committed
		if certain && to > g.Offset {
			c.reportLocked(Torn, "%s has committed, but group %s has offset %d instead of %d or more", t.name, name, g.Offset,
				to)
		}
		for input := from; input < to; input++ {
			if possible[input] = true; !certain {
				continue
			}
			if other := by[input]; other != nil {
				c.reportLocked(NotExactlyOnce, "%s and %s have both processed input %d of group %s", other.name, t.name, input,
					name)
			}
			by[input] = t
		}
	}
	for input := range g.Offset {
		if !possible[input] {
			c.reportLocked(NotExactlyOnce, "group %s has offset %d, but no committed transaction has processed input %d", name,
				g.Offset, input)
			return
		}
	}
}
