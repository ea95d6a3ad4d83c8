//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// errUnfinished is the only finding of the judge that later deliveries can correct.
var errUnfinished = errors.New("unfinished")

// position names a record.
type position struct {
	topic  string
	index  int32
	offset int64
}

func (p position) String() string {
	return fmt.Sprintf("offset %d of %s/%d", p.offset, p.topic, p.index)
}

// Every member rejects the records at a few offsets, and releases those at a few others until the delivery limit.
func (p position) rejected() bool  { return p.offset%211 == 7 }
func (p position) poisonous() bool { return p.offset%499 == 11 && !p.rejected() }

// content is the key of a record, and the id in its value. The id is 0 without a value or with a damaged one.
type content struct {
	key     string
	id      uint64
	damaged bool
}

func contentOf(r *kgo.Record) content {
	id, err := harness.PayloadID(r.Value)
	return content{key: string(r.Key), id: id, damaged: err != nil && r.Value != nil}
}

// delivery is one record that PollFetches has returned, and what the application did with it.
type delivery struct {
	position
	content
	member string
	count  int32
	// asked is when the client sent the fetch, and got when the application had the record.
	asked, got time.Time
	// ack is 0 if the member ended with the record in hand. acked is when it acknowledged the record.
	ack   kgo.AckStatus
	acked time.Time
	// answered is when ShareAckCallback reported success, or zero.
	answered time.Time
}

func (d delivery) finishes() bool { return d.ack == kgo.AckAccept || d.ack == kgo.AckReject }

// queueHistory is all that the judge knows. It comes from clients, and never from the counters of vtop.
type queueHistory struct {
	written map[position]content
	// compacted are the records that a consumer no longer finds in the log, and early those that were sent before the
	// first delivery of a group that begins at the end. They need not arrive.
	compacted, early map[position]bool
	deliveries       []delivery
	letters          []letter
	// afterPoint are the records that an application got, but a restore has lost. The point can have their letters.
	afterPoint map[position]bool
}

// findings keeps the first few examples of a kind of breach.
type findings struct {
	count    int
	examples []string
}

func (f *findings) add(format string, args ...any) {
	if f.count++; f.count <= 5 {
		f.examples = append(f.examples, fmt.Sprintf(format, args...))
	}
}

func (f *findings) err(kind string) error {
	if f.count == 0 {
		return nil
	}
	return fmt.Errorf("%d %s: %s", f.count, kind, strings.Join(f.examples, "; "))
}

// breaches finds records that were never written, and records that returned after an answered acceptance or rejection.
// A record has returned if the client asked for it after that answer. An earlier fetch proves nothing, because its
// response can wait in a paused node or in the client's buffer while another member finishes the record.
func (h queueHistory) breaches() error {
	var invented, returned findings
	finished := map[position]delivery{}
	for _, d := range h.deliveries {
		if want, ok := h.written[d.position]; !ok || want != d.content {
			invented.add("%s got %+v at %s, where %+v was written", d.member, d.content, d.position, want)
		}
		if !d.finishes() || d.answered.IsZero() {
			continue
		}
		// A second member can succeed too: as in Kafka, an acknowledgement below the group's start is no error.
		if first, ok := finished[d.position]; !ok || d.answered.Before(first.answered) {
			finished[d.position] = d
		}
	}
	for _, d := range h.deliveries {
		if f, ok := finished[d.position]; ok && d.asked.After(f.answered) {
			returned.add("%s was answered to %s at %s, and %s asked %s later and got it as delivery %d", d.position,
				f.member, f.answered.Format(time.StampMilli), d.member, d.asked.Sub(f.answered), d.count)
		}
	}
	return errors.Join(invented.err("deliveries of records that were never written"),
		returned.err("deliveries after an answered acknowledgement"))
}

// unfinished finds the records of some topics that no application has accepted or rejected. So a record must arrive
// again if a member has released it, or has ended with it in hand. A poisonous record only has to arrive.
func (h queueHistory) unfinished(topics []string) error {
	done, deliveries := map[position]bool{}, map[position]int{}
	for _, d := range h.deliveries {
		done[d.position] = done[d.position] || d.finishes() || d.poisonous()
		deliveries[d.position]++
	}
	var missing findings
	for p := range h.written {
		if !done[p] && !h.compacted[p] && (!h.early[p] || deliveries[p] > 0) && slices.Contains(topics, p.topic) {
			missing.add("%s after %d deliveries", p, deliveries[p])
		}
	}
	if err := missing.err("records"); err != nil {
		return fmt.Errorf("%w: %w", errUnfinished, err)
	}
	return nil
}

// restored returns the history that a restore leaves, of a point that was taken between began and ended. has reports
// whether the point has an offset. An acknowledgement is in the point if it was answered before began, and is not if
// it was made after ended. Any other has an unknown outcome.
func (h queueHistory) restored(began, ended time.Time, has func(position) bool) queueHistory {
	out := queueHistory{written: maps.Clone(h.written), afterPoint: map[position]bool{}}
	maps.DeleteFunc(out.written, func(p position, _ content) bool { return !has(p) })
	for _, d := range h.deliveries {
		if d.got.After(ended) {
			continue
		}
		if !has(d.position) {
			out.afterPoint[d.position] = true
			continue
		}
		if d.acked.After(ended) {
			d.ack = 0
		}
		if !d.answered.Before(began) {
			d.answered = time.Time{}
		}
		out.deliveries = append(out.deliveries, d)
	}
	return out
}

// tally counts deliveries by their outcome.
type tally struct{ all, accepted, rejected, unanswered, released, inHand int }

func count(deliveries []delivery) tally {
	t := tally{all: len(deliveries)}
	for _, d := range deliveries {
		switch {
		case d.ack == 0:
			t.inHand++
		case d.ack == kgo.AckRelease:
			t.released++
		case d.answered.IsZero():
			t.unanswered++
		case d.ack == kgo.AckAccept:
			t.accepted++
		default:
			t.rejected++
		}
	}
	return t
}

func (t tally) String() string {
	return fmt.Sprintf("%d deliveries: %d answered acceptances, %d answered rejections, %d of either without success, "+
		"%d released, %d left in hand", t.all, t.accepted, t.rejected, t.unanswered, t.released, t.inHand)
}

func second(n int) time.Time { return time.Unix(int64(n), 0) }

// goodHistory has three records. Record n is accepted at second 10n+11, and that is answered a second later.
func goodHistory() queueHistory {
	h := queueHistory{written: map[position]content{}, compacted: map[position]bool{}}
	for n := range 3 {
		p, c := position{exact, 0, int64(n)}, content{id: uint64(n + 1)}
		h.written[p] = c
		h.deliveries = append(h.deliveries, delivery{position: p, content: c, asked: second(10*n + 9),
			got: second(10*n + 10), ack: kgo.AckAccept, acked: second(10*n + 11), answered: second(10*n + 12)})
	}
	return h
}

// again adds a delivery of record n at second 100, from a fetch that was sent at another second.
func (h *queueHistory) again(n, asked int, ack kgo.AckStatus) *delivery {
	p := position{exact, 0, int64(n)}
	h.deliveries = append(h.deliveries, delivery{position: p, content: h.written[p], asked: second(asked),
		got: second(100), ack: ack})
	return &h.deliveries[len(h.deliveries)-1]
}

func wantFinding(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: the judge found %v, want %q", name, err, want)
	}
}

func TestQueueJudge_FindsPlantedBreaches(t *testing.T) {
	// The point has the first acceptance, may have the second, and lacks the third.
	restore := func(h *queueHistory) { *h = h.restored(second(15), second(25), func(position) bool { return true }) }
	for _, c := range []struct {
		name, want string
		change     func(h *queueHistory)
	}{
		{"no change", "", func(*queueHistory) {}},
		{"a missing record", "offset 0 of exact/0 after 0", func(h *queueHistory) { h.deliveries = h.deliveries[1:] }},
		{"a compacted record", "", func(h *queueHistory) {
			h.compacted[h.deliveries[0].position], h.deliveries = true, h.deliveries[1:]
		}},
		{"an early record", "", func(h *queueHistory) {
			h.early, h.deliveries = map[position]bool{h.deliveries[0].position: true}, h.deliveries[1:]
		}},
		{"an early record stays in hand", "unfinished", func(h *queueHistory) {
			h.early, h.deliveries[0].ack = map[position]bool{h.deliveries[0].position: true}, 0
		}},
		{"a release is final", "unfinished", func(h *queueHistory) { h.deliveries[1].ack = kgo.AckRelease }},
		{"a record stays in hand", "unfinished", func(h *queueHistory) { h.deliveries[1].ack = 0 }},
		{"a return after the answer", "after an answered", func(h *queueHistory) { h.again(0, 13, 0) }},
		{"a fetch before the answer", "", func(h *queueHistory) { h.again(0, 11, 0) }},
		{"a return that is accepted too", "after an answered", func(h *queueHistory) {
			h.again(0, 13, kgo.AckAccept).answered = second(101)
		}},
		{"another value", "never written", func(h *queueHistory) { h.deliveries[0].id = 9 }},
		{"an offset without a record", "never written", func(h *queueHistory) { h.again(3, 50, 0) }},
		{"a correct restore", "", func(h *queueHistory) { restore(h); h.again(1, 50, 0); h.again(2, 50, kgo.AckAccept) }},
		{"a restore skips a record", "offset 2 of exact/0", restore},
		{"a restore forgets an acceptance", "after an answered", func(h *queueHistory) { restore(h); h.again(0, 50, 0) }},
	} {
		h := goodHistory()
		c.change(&h)
		wantFinding(t, c.name, errors.Join(h.breaches(), h.unfinished([]string{exact})), c.want)
	}
}
