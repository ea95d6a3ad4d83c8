package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/quiet"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/kafka/internal/fetchset"
)

// How a fetch uses the set of its connection. Package fetchset has the rules.

// setRoom is the number of ranges and topics in all sets of a node. Each takes up to rangeCost bytes.
const setRoom = 256 << 10

// fetchTerms is what the answer for a sleeping range depends on, apart from the range itself.
type fetchTerms struct {
	access *fsm.Access
	rack   string
}

// sessionRanges returns the number of ranges in the connection's fetch session.
func (s *fetchState) sessionRanges() int {
	if s.set == nil || s.set.SessionID() == 0 {
		return 0
	}
	return s.set.Len()
}

// enter applies the request to the connection's set. w.set stays nil if all ranges must be read.
func (w *fetch) enter() *kerr.Error {
	c, s := w.conn, w.conn.server
	if c.fetches.set == nil {
		c.fetches.set = fetchset.New(s.node.QuietRanges(), &s.setRoom)
	}
	switch w.incremental = fetchset.Continues(w.req); {
	case w.incremental:
		if refusal := c.fetches.set.Continue(w.req); refusal != nil {
			return refusal
		}
		if c.fetches.set.Len() > maxElements { // more than a full request may have
			c.fetches.set.Clear()
			return kerr.FetchSessionIDNotFound
		}
	case !c.fetches.set.Replace(w.req):
		return nil
	}
	w.set = c.fetches.set
	return nil
}

// settle decides which ranges the next pass reads. It reports whether the set wakes the fetch for each of them.
func (w *fetch) settle() (covered bool) {
	if w.set == nil {
		return false
	}
	c := w.conn
	state, unready := c.server.metadata()
	terms := fetchTerms{state.Access(), w.req.Rack}
	if terms != c.fetches.terms || unready != nil || c.server.node.TimeLeft() <= 0 || w.frame.client == imports.ClientID ||
		c.detour.Due(kmsg.Fetch, w.frame.version).Detour != nil {
		c.fetches.terms = terms
		w.set.Distrust()
	}
	covered = w.set.Settle(time.Now(), func(t fetchset.Topic) (vtop.TopicID, int32) {
		topic, known := topicRef{t.Name, t.ID, w.frame.version >= 13}.in(state)
		if !known || topic == fsm.OffsetsTopic {
			return vtop.TopicID{}, 0
		}
		return topic.ID, topic.Ranges
	})
	if w.entries, w.asleep = w.set.Entries(), w.set.Asleep(); w.incremental {
		w.req.Topics = w.set.Changes()
	}
	return covered
}

// allAsleep reports whether the fetch may wait without a pass.
func (w *fetch) allAsleep() bool {
	return w.asleep > 0 && w.set.Awake() == 0 && w.req.MinBytes > 0 && w.limit() > 0
}

// sleeping returns the marks of the entry at a position of the response, if it need not be read.
func (w *fetch) sleeping(entry int) (quiet.Marks, bool) {
	if w.asleep == 0 {
		return quiet.Unknown, false
	}
	return w.entries[entry].Sleeps()
}

// readsAny reports whether a pass reads one of the entries between two positions.
func (w *fetch) readsAny(from, to int) bool {
	for entry := from; entry < to; entry++ {
		if _, asleep := w.sleeping(entry); !asleep {
			return true
		}
	}
	return false
}

// saw notes the result of the entry that the pass reads.
func (w *fetch) saw(marks quiet.Marks, records bool) {
	if w.set != nil {
		w.entries[w.entry].Saw(marks, records)
	}
}

func (w *fetch) sessionID() int32 {
	if w.set == nil {
		return 0
	}
	return w.set.SessionID()
}
