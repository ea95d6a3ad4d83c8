package protocol

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// violation describes a broken invariant; empty means none.
type violation string

func violationf(format string, args ...any) violation { return violation(fmt.Sprintf(format, args...)) }

// wrote records the value that a leader wrote at an offset. (epoch, offset) must always identify the same record
// (I5).
func (w *world) wrote(e vtop.Epoch, off vtop.Offset, val uint8) violation {
	for _, r := range w.written {
		if r.epoch == e && r.off == off && r.val != val {
			return violationf("I5: epoch %d offset %d names value %d and value %d", e, off, r.val, val)
		}
	}
	if r := (writtenRec{e, off, val}); !slices.Contains(w.written, r) {
		w.written = append(slices.Clip(w.written), r)
	}
	return ""
}

// commits records what is below a leader's high watermark. Each committed offset must always have the same record
// (I2).
func (w *world) commits(n *node) violation {
	high := int(n.lead.HighWatermark())
	if high > len(n.log) {
		return violationf("I1: high watermark %d is above the leader's log end %d", high, len(n.log))
	}
	for o := range high {
		if o < len(w.committed) {
			if w.committed[o] != n.log[o] {
				return violationf("I2: offset %d was %v and is %v", o, w.committed[o], n.log[o])
			}
			continue
		}
		if bad := w.commit1(n.log[o]); bad != "" {
			return bad
		}
	}
	return ""
}

func (w *world) commit1(r rec) violation {
	for _, c := range w.committed {
		if c.val == r.val {
			return violationf("K4: value %d is committed twice", r.val)
		}
	}
	w.committed = append(slices.Clip(w.committed), r)
	return ""
}

// acknowledged records a success that was sent to a producer. The record must be committed (I1).
func (w *world) acknowledged(off vtop.Offset, r rec) violation {
	if int(off) > len(w.committed) {
		return violationf("I1: offset %d acknowledged, %d records committed", off, len(w.committed))
	}
	if int(off) == len(w.committed) {
		return w.commit1(r) // check says whether a later leader can miss it
	}
	if have := w.committed[off]; have.val != r.val {
		return violationf("I1: success for value %d at offset %d, which holds %v", r.val, off, have)
	}
	return ""
}

// show returns the log end to a client. A later epoch must not return a lower end than an earlier one (I7).
func (w *world) show(n *node) violation {
	end, ok := n.lead.EndOffset()
	if !ok && !w.rules.showEarly {
		return ""
	}
	e := n.lead.Epoch()
	for x, seen := range w.shown {
		if x <= int(e) && seen > end || x > int(e) && seen != NoOffset && seen < end {
			return violationf("I7: epoch %d shows end %d, epoch %d showed %d", e, end, x, seen)
		}
	}
	w.shown[e] = end
	return ""
}

// check is the strong form of I1: no majority of the present voters can promote a leader that lacks a committed
// record. It fails one or more steps before a record is really lost. check also verifies the floor.
func (w *world) check() violation {
	m := w.last()
	if int(m.view.Floor) > len(w.committed) {
		return violationf("floor %d is above the committed end %d", m.view.Floor, len(w.committed))
	}
	need := len(w.committed)
	if need == 0 {
		return ""
	}
	lacking := 0
	for i := range w.lim.nodes {
		n := &w.nodes[i]
		if n.rep == 0 || !m.conf.Voters.Has(n.rep) || m.conf.Lost.Has(n.rep) || n.bad || !w.rules.trustsDisk && forgot(n, m) {
			continue
		}
		if w.holds(n, m) < need {
			lacking++
		}
	}
	if lacking >= m.conf.Voters.Majority() {
		return violationf("I1: %d voters, a majority, could promote without all of %v", lacking, w.committed)
	}
	return ""
}

// holds returns how many committed records are durable on the node and will remain after it compares its log.
func (w *world) holds(n *node, m *meta) int {
	log := n.log[:n.durable]
	if last, _ := m.view.Table.Last(); len(log) > 0 && log[len(log)-1].epoch > last.Epoch {
		return len(w.committed) // will be quarantined, so it cannot vote
	}
	if cut, ok := m.view.Table.Cut(runsOf(log), vtop.Offset(len(log))); ok {
		log = log[:cut]
	}
	same := 0
	for same < len(log) && same < len(w.committed) && log[same] == w.committed[same] {
		same++
	}
	return same
}
