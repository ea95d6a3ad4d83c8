package metasim

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
)

// oracle remembers what was acknowledged, applied and elected, and reports contradictions.
type oracle struct {
	w *world

	mu       sync.Mutex
	failures []string
	trace    []string
	states   map[uint64]appliedState
	terms    map[uint64]election
	grants   map[grantKey]grant
	topics   []ackedTopic
	counts   counts
	repeats  map[string]int // of log messages
}

// counts measure the activity of a run, to detect runs that test nothing.
type counts struct {
	Topics, Grants, Elections, Entries, Kills, Emptied, Copies, Rollbacks, Swaps int
}

func (c *counts) add(o counts) {
	c.Topics += o.Topics
	c.Grants += o.Grants
	c.Elections += o.Elections
	c.Entries += o.Entries
	c.Kills += o.Kills
	c.Emptied += o.Emptied
	c.Copies += o.Copies
	c.Rollbacks += o.Rollbacks
	c.Swaps += o.Swaps
}

type appliedState struct {
	hash [sha256.Size]byte
	by   string
}

// election records the only election that a term may have.
type election struct {
	winner string
	at     time.Time
}

type grantKey struct {
	r     vtop.Range
	epoch vtop.Epoch
}

type grant struct {
	lease vtop.Lease
	index uint64
}

// ackedTopic is a topic whose creation was acknowledged.
type ackedTopic struct {
	id   vtop.TopicID
	name string
	at   time.Time
}

func newOracle(w *world) *oracle {
	return &oracle{w: w, states: map[uint64]appliedState{}, terms: map[uint64]election{}, grants: map[grantKey]grant{},
		repeats: map[string]int{}}
}

func (o *oracle) failf(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failLocked(format, args...)
}

func (o *oracle) failLocked(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	o.failures = append(o.failures, text)
	o.noteLocked("FAILED: %s", text)
}

func (o *oracle) note(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.noteLocked(format, args...)
}

func (o *oracle) noteLocked(format string, args ...any) {
	o.trace = append(o.trace, fmt.Sprintf("%8.3fs  ", time.Since(o.w.began).Seconds())+fmt.Sprintf(format, args...))
}

func (o *oracle) count(fn func(*counts)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fn(&o.counts)
}

func (o *oracle) failed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.failures) > 0
}

// applied compares the state that a process has just published with that of the others at the same index, and every
// lease with the grants that were seen before.
func (o *oracle) applied(p *process, c fsm.Change) {
	if p.Dead() {
		return
	}
	s := p.machine.State()
	hash := s.Hash()
	o.mu.Lock()
	defer o.mu.Unlock()
	if first, known := o.states[s.Index()]; !known {
		o.states[s.Index()] = appliedState{hash, p.id}
		o.counts.Entries++
	} else if first.hash != hash {
		o.failLocked("%s and %s have applied the same index %d, and their states differ", first.by, p.id, s.Index())
	}
	for _, id := range c.Ranges {
		r, ok := s.Range(id)
		if !ok || r.Lease.Epoch == 0 {
			continue
		}
		key, now := grantKey{id, r.Lease.Epoch}, grant{r.Lease, r.GrantIndex}
		if first, known := o.grants[key]; !known {
			o.grants[key] = now
		} else if first != now {
			o.failLocked("epoch %d of %s was granted twice: %+v, and at %s %+v", key.epoch, id, first, p.id, now)
		}
	}
}

// elected records the winner of a term.
func (o *oracle) elected(p *process, term uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.counts.Elections++
	if first, known := o.terms[term]; known && first.winner != p.id {
		o.failLocked("term %d has two leaders: %s and %s", term, first.winner, p.id)
		return
	}
	o.terms[term] = election{p.id, time.Now()}
}

// leads checks that a leader has every command that was acknowledged before its election. It is called each time a
// process leads and reports that it has applied all committed entries.
func (o *oracle) leads(p *process, term uint64) {
	s := p.machine.State()
	o.mu.Lock()
	defer o.mu.Unlock()
	won, known := o.terms[term]
	if !known {
		o.failLocked("%s leads term %d, and no election of that term was seen", p.id, term)
		return
	}
	for _, t := range o.topics {
		if _, ok := s.Topic(t.id); !ok && t.at.Before(won.at) {
			o.failLocked("%s leads term %d without topic %s, which was acknowledged %s before its election",
				p.id, term, t.name, won.at.Sub(t.at).Round(time.Millisecond))
		}
	}
}

// created notes a topic that was acknowledged.
func (o *oracle) created(id vtop.TopicID, name string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.topics = append(o.topics, ackedTopic{id, name, time.Now()})
	o.counts.Topics++
	o.noteLocked("acknowledged: topic %s", name)
}

// lacks returns an acknowledged topic that is missing from s.
func (o *oracle) lacks(s *fsm.State) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, t := range o.topics {
		if _, ok := s.Topic(t.id); !ok {
			return t.name
		}
	}
	return ""
}

// maxRepeats limits how often the same log message of one process appears in the trace.
const maxRepeats = 25

func (o *oracle) tooOften(message string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.repeats[message]++
	return o.repeats[message] > maxRepeats
}

// sink reads the log of a process, to detect elections and to fill the trace.
type sink struct{ p *process }

// Accept implements hclog.SinkAdapter.
func (s sink) Accept(name string, level hclog.Level, msg string, args ...any) {
	if level < hclog.Info || s.p.Dead() {
		return
	}
	o := s.p.w.oracle
	for i := 0; i+1 < len(args); i += 2 {
		switch term, ok := args[i+1].(uint64); {
		case !ok || args[i] != "term":
		case msg == "election won":
			o.elected(s.p, term)
		case msg == meta.LogLeading:
			o.leads(s.p, term)
		}
	}
	if o.tooOften(name + msg) {
		return
	}
	var text strings.Builder
	for i := 0; i+1 < len(args); i += 2 {
		fmt.Fprintf(&text, " %v=%v", args[i], args[i+1])
	}
	o.note("%s: %s%s", name, msg, text.String())
}

// granted notes a lease whose grant was acknowledged.
func (o *oracle) granted(r vtop.Range, epoch vtop.Epoch, index uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.counts.Grants++
	if seen, known := o.grants[grantKey{r, epoch}]; known && seen.index != index {
		o.failLocked("epoch %d of %s was granted twice: by entry %d and by entry %d", epoch, r, seen.index, index)
	}
}
