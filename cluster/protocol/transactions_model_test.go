package protocol

import (
	"fmt"
	"iter"
)

// A model of transactions on one range (docs/internals/protocol.md, sections 15 and 16). It takes replication for
// granted, which the other model checks: there is one log, and a new leader keeps any prefix of it that has the
// committed records. The coordinator knows every decision, and the leader applies them with any delay.

const (
	maxTxns = 3
	// Each transaction has an addition, an ending and a report, and each failover a grant.
	maxUnapplied = 3*maxTxns + 2
	maxEntries   = 16
)

// txnRules say which rules are disabled, and what the producer does.
type txnRules struct {
	// firstImplicit is the number of the first transaction of the second generation.
	firstImplicit int8
	failovers     int8
	// keepsEpoch lets a first-generation producer abort while a batch is on its way, and begin the next transaction.
	keepsEpoch bool

	noAdmission, noImplicitOnly                                     bool // rule 1
	noMarkOnApply, noMarkBeforeBatch, noMarkAtStart, noLookInTheLog bool // rule 2
	reportEarly                                                     bool // rule 2
	noConfirmation, unstartedConfirms                               bool // rule 3
}

// txnMeta is the metadata after one entry. Transactions are numbered from 1.
type txnMeta struct {
	epoch, number  int8
	open, implicit bool
	// due has the bit 1<<n if the marker of transaction n is due.
	due uint8
	// moved says that the lease was granted to a node that has not started its epoch.
	moved bool
}

// logEntry is a batch or a marker. The leader knows the transaction of a marker only.
type logEntry struct {
	marker     bool
	txn, epoch int8
}

type txnOutcome int8

const (
	undecided txnOutcome = iota
	txnCommitted
	txnAborted
)

// modelTxn is one transaction, with at most one batch.
type modelTxn struct {
	// epoch is that of its batch, and markerEpoch that of its marker.
	epoch, markerEpoch int8
	outcome            txnOutcome
	// A batch that was sent can arrive at any later time, also repeatedly. added says that its AddRanges has returned.
	confirmed, sent, added bool
}

type txnWorld struct {
	// now is the newest metadata. The leader has applied view, and has the rest before it.
	now, view txnMeta
	unapplied [maxUnapplied]txnMeta
	behind    int8

	log       [maxEntries]logEntry
	end, high int8
	// scanned has the due markers that this leader has dealt with.
	scanned uint8

	txns [maxTxns + 1]modelTxn
	// current is the producer's transaction.
	current, failovers int8
	// stable is the highest last stable offset that a reader may have got.
	stable int8
}

func (w *txnWorld) propose(next txnMeta) {
	w.now, w.unapplied[w.behind] = next, next
	w.behind++
}

func (w *txnWorld) apply() {
	w.view = w.unapplied[0]
	copy(w.unapplied[:], w.unapplied[1:])
	w.behind--
	w.unapplied[maxUnapplied-1] = txnMeta{}
}

func (w *txnWorld) catchUp() {
	for w.behind > 0 {
		w.apply()
	}
}

func (w *txnWorld) add(implicit bool) {
	next := w.now
	next.open, next.implicit, next.number = true, implicit, w.current
	w.propose(next)
}

func (w *txnWorld) decide(outcome txnOutcome, raise bool) {
	next := w.now
	if raise {
		next.epoch++
	}
	if next.open {
		next.due |= 1 << next.number
	}
	next.open, next.implicit = false, false
	w.txns[w.current].outcome, w.txns[w.current].markerEpoch = outcome, next.epoch
	w.current++
	w.propose(next)
}

// find returns the offset of a transaction's batch or of its first marker, or maxEntries.
func (w *txnWorld) find(txn int8, marker bool) int8 {
	for i, e := range w.log[:w.end] {
		if e.txn == txn && e.marker == marker {
			return int8(i)
		}
	}
	return maxEntries
}

// last returns the number of the last marker, the highest epoch, and the first offset of the open span or the log end.
func (w *txnWorld) last() (marker, epoch, span int8) {
	for i, e := range w.log[:w.end] {
		if epoch = max(epoch, e.epoch); e.marker {
			marker, span = e.txn, int8(i)+1
		}
	}
	return marker, epoch, span
}

func (w *txnWorld) put(e logEntry) {
	w.log[w.end] = e
	w.end++
}

// mark writes some of the due markers.
func (w *txnWorld) mark(r txnRules, which uint8) {
	for n := int8(1); n <= maxTxns; n++ {
		if last, _, _ := w.last(); which&(1<<n) != 0 && (last < n || r.noLookInTheLog) {
			w.put(logEntry{marker: true, txn: n, epoch: w.txns[n].markerEpoch})
		}
	}
}

// txnStep is one action. do returns false if it is not possible.
type txnStep struct {
	name string
	do   func(w *txnWorld, r txnRules) bool
}

// when runs an effect if its condition holds.
func when(condition bool, effect func()) bool {
	if condition {
		effect()
	}
	return condition
}

var producerSteps = []txnStep{
	{"the producer adds the range", func(w *txnWorld, r txnRules) bool {
		return when(w.current < r.firstImplicit && !w.now.open, func() { w.add(false) })
	}},
	{"the coordinator answers the addition", func(w *txnWorld, r txnRules) bool {
		confirms := w.now.moved && r.unstartedConfirms || !w.now.moved && w.behind == 0
		return when(w.now.open && !w.now.implicit && (w.now.due == 0 || confirms || r.noConfirmation),
			func() { w.txns[w.current].confirmed = true })
	}},
	{"the producer sends its batch", func(w *txnWorld, r txnRules) bool {
		t := &w.txns[w.current]
		return when(t.confirmed || w.current >= r.firstImplicit, func() { t.sent, t.epoch = true, w.now.epoch })
	}},
	{"the producer commits", func(w *txnWorld, r txnRules) bool {
		return when(w.find(w.current, false) < w.high, func() { w.decide(txnCommitted, w.current >= r.firstImplicit) })
	}},
	{"the producer aborts and keeps its epoch", func(w *txnWorld, r txnRules) bool {
		inFlight := w.txns[w.current].sent && w.find(w.current, false) >= w.high
		return when(w.now.open && !w.now.implicit && (!inFlight || r.keepsEpoch || w.current == maxTxns),
			func() { w.decide(txnAborted, false) })
	}},
	{"an abort, a timeout or a restart raises the epoch", func(w *txnWorld, _ txnRules) bool {
		return when(w.now.open || w.txns[w.current].sent, func() { w.decide(txnAborted, true) })
	}},
}

var leaderSteps = []txnStep{
	{"the leader applies an entry", func(w *txnWorld, _ txnRules) bool { return when(w.behind > 0, w.apply) }},
	{"the leader writes the due markers", func(w *txnWorld, r txnRules) bool {
		return when(!r.noMarkOnApply, func() { w.mark(r, w.view.due&^w.scanned); w.scanned = w.view.due })
	}},
	{"a majority has the next offset", func(w *txnWorld, _ txnRules) bool {
		return when(w.high < w.end, func() { w.high++ })
	}},
	{"the leader reports its floor", func(w *txnWorld, r txnRules) bool {
		next := w.now
		for n := int8(1); n <= maxTxns; n++ {
			if at := w.find(n, true); at < w.high || at < w.end && r.reportEarly {
				next.due &^= 1 << n
			}
		}
		return when(next != w.now && !next.moved, func() { w.propose(next) })
	}},
}

// receive handles the batch of transaction n on the leader.
func (w *txnWorld) receive(r txnRules, n int8) bool {
	t, implicit := &w.txns[n], n >= r.firstImplicit
	if _, epoch, _ := w.last(); !t.sent || w.find(n, false) < w.end || t.epoch < epoch {
		return false // not sent, a duplicate, or fenced by the log
	}
	admitted := w.view.open && w.view.epoch == t.epoch && (!implicit || t.added || w.view.implicit || r.noImplicitOnly)
	if !admitted && !r.noAdmission {
		return when(implicit && t.epoch == w.now.epoch, func() { // AddRanges
			if !w.now.open {
				w.add(true)
			}
			w.catchUp()
			t.added = true
		})
	}
	if !r.noMarkBeforeBatch {
		w.mark(r, w.view.due)
	}
	w.put(logEntry{txn: n, epoch: t.epoch})
	return true
}

// start lets the new holder begin its epoch, with the log up to end.
func (w *txnWorld) start(r txnRules, end int8) {
	w.catchUp()
	clear(w.log[end:])
	w.now.moved, w.view.moved, w.end, w.high, w.scanned = false, false, end, end, 0
	if !r.noMarkAtStart {
		w.mark(r, w.view.due)
		w.scanned = w.view.due
	}
}

// successors iterates over the worlds after each possible step.
func (w txnWorld) successors(r txnRules, steps []txnStep) iter.Seq2[string, txnWorld] {
	return func(yield func(string, txnWorld) bool) {
		for _, step := range steps {
			if next := w; step.do(&next, r) && next != w && !yield(step.name, next) {
				return
			}
		}
	}
}

// txnSteps lists all steps. A leader that has applied the next grant takes none.
func txnSteps() (steps []txnStep) {
	for _, s := range producerSteps {
		steps = append(steps, txnStep{s.name,
			func(w *txnWorld, r txnRules) bool { return w.current <= maxTxns && s.do(w, r) }})
	}
	leading := append([]txnStep(nil), leaderSteps...)
	for n := int8(1); n <= maxTxns; n++ {
		leading = append(leading, txnStep{fmt.Sprintf("the leader receives the batch of transaction %d", n),
			func(w *txnWorld, r txnRules) bool { return w.receive(r, n) }})
	}
	for _, s := range leading {
		steps = append(steps, txnStep{s.name, func(w *txnWorld, r txnRules) bool { return !w.view.moved && s.do(w, r) }})
	}
	steps = append(steps, txnStep{"the lease moves", func(w *txnWorld, r txnRules) bool {
		next := w.now
		next.moved = true
		return when(!w.now.moved && w.failovers < r.failovers, func() { w.failovers++; w.propose(next) })
	}})
	for lost := range int8(2*maxTxns + 1) {
		steps = append(steps, txnStep{fmt.Sprintf("the new leader starts without the last %d offsets", lost),
			func(w *txnWorld, r txnRules) bool {
				return when(w.now.moved && w.end-lost >= w.high, func() { w.start(r, w.end-lost) })
			}})
	}
	return steps
}

// The violations that the model has.
const (
	wrongMarker = "a marker gives a batch another outcome than its transaction has"
	hangs       = "T1: an open span has no open transaction and no due marker"
	stableFalls = "I7: the last stable offset decreases"
	neverStable = "nothing more happens, and a span is still open"
)

// check returns the violation of a world, or "". It notes the last stable offset that a reader may get.
func (w *txnWorld) check() string {
	var ending txnOutcome
	for i := w.end - 1; i >= 0; i-- {
		switch e := w.log[i]; {
		case e.marker:
			ending = w.txns[e.txn].outcome
		case i < w.high && ending != undecided && ending != w.txns[e.txn].outcome:
			return wrongMarker
		}
	}
	marker, _, span := w.last()
	if span < w.end && !w.now.open && w.now.due>>(marker+1) == 0 {
		return hangs
	}
	if w.view.moved {
		return ""
	}
	if min(span, w.high) < w.stable {
		return stableFalls
	}
	w.stable = min(span, w.high)
	return ""
}
