package share

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
)

// entry is what the model knows about one offset.
type entry struct {
	record bool
	// finished and failures are what members have caused, holder is the lock, and unsaved blocks the offset.
	finished, unsaved bool
	failures          int16
	letter            Cause
	holder            Holder
	sent              bool
	expires           time.Time
	// singled says that a member has released it between finished records, and crashed that it had no last verdict.
	singled, crashed bool
	// storedFinished and storedFailures are what a failover must keep.
	storedFinished bool
	storedFailures int16
	storedLetter   Cause
}

// model runs a Queue and a Progress next to a log with one entry for each offset.
type model struct {
	settings Settings
	now      time.Time
	entries  []entry
	batches  []Batch
	queue    *Queue
	stored   Progress
	// late has all updates so far. Any of them may be applied again.
	late [][]Run
}

func TestQueue_FollowsAModelWithOneEntryForEachOffset(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{queue: NewQueue(Progress{}), now: time.Unix(1, 0), settings: Settings{LockTime: 10 * time.Second,
			Renew: true, Deliveries: rapid.Int16Range(2, 5).Draw(t, "limit"), Locks: rapid.Int64Range(3, 30).Draw(t, "locks")}}
		m.settings.LetterTopic = rapid.SampledFrom([]string{"", "dlq.jobs"}).Draw(t, "letters")
		t.Repeat(map[string]func(*rapid.T){
			"write": m.write, "fetch": m.fetch, "fetch again": m.fetch, "acknowledge": m.acknowledge,
			"acknowledge held": m.acknowledgeHeld, "end locks": m.endLocks, "save": m.save, "fail over": m.failOver,
			"delete": m.delete, "post": m.post, "": m.check,
		})
		m.drain(t)
	})
}

func anyHolder(t *rapid.T) Holder { return Holder(rapid.IntRange(1, 3).Draw(t, "holder")) }

func (m *model) write(t *rapid.T) {
	b := Batch{Offsets: Offsets{First: vtop.Offset(len(m.entries))}}
	for _, record := range rapid.SliceOfN(rapid.SampledFrom([]bool{true, true, true, false}), 1, 8).Draw(t, "records") {
		if at := vtop.Offset(len(m.entries)); record {
			b.Records = append(b.Records, Offsets{at, at + 1})
			if n := len(b.Records); n > 1 && b.Records[n-2].End == at {
				b.Records = append(b.Records[:n-2], Offsets{b.Records[n-2].First, at + 1})
			}
		}
		m.entries = append(m.entries, entry{record: record})
	}
	b.End = vtop.Offset(len(m.entries))
	m.batches = append(m.batches, b)
}

func (m *model) fetch(t *rapid.T) {
	h := anyHolder(t)
	kinds := []Kinds{allKinds, allKinds, Last, allKinds &^ Last, Ordinary, 0}
	if m.queue.HoldsLast(h, m.settings) {
		kinds = kinds[3:]
	}
	m.lock(t, &Demand{Holder: h, Settings: m.settings, Now: m.now, Records: rapid.Int64Range(1, 12).Draw(t, "records"),
		Strict: rapid.Bool().Draw(t, "strict"), Kinds: rapid.SampledFrom(kinds).Draw(t, "kinds")})
	if rapid.IntRange(0, 4).Draw(t, "sent") > 0 {
		m.queue.Sent(h, m.now.Add(m.settings.LockTime))
		m.eachHeld(h, func(e *entry) {
			if !e.sent {
				e.sent, e.expires = true, m.now.Add(m.settings.LockTime)
			}
		})
	}
}

// lock reads the log as a leader does, and returns the number of locked records.
func (m *model) lock(t *rapid.T, d *Demand) (count int64) {
	var locks []Lock
	limit, kinds := d.Records, d.Kinds
	for at, more := m.queue.Next(d, 0); more && int(at) < len(m.entries); {
		b := m.batches[slices.IndexFunc(m.batches, func(b Batch) bool { return b.End > at })]
		if locks, more = m.queue.Lock(d, b, locks); more {
			at, more = m.queue.Next(d, b.End)
		}
	}
	var last bool
	for _, l := range locks {
		for o := l.First; o < l.End; o++ {
			e := &m.entries[o]
			if !e.record || e.finished || e.unsaved || e.holder != 0 || e.letter != 0 || l.Deliveries != e.failures+1 {
				t.Fatalf("offset %d is locked for delivery %d, but is %+v", o, l.Deliveries, *e)
			}
			if m.kind(e)&kinds == 0 || m.kind(e) != d.Taken {
				t.Fatalf("offset %d is %+v, but the kinds are %d, and %d is taken", o, *e, kinds, d.Taken)
			}
			e.holder, e.sent, e.expires = d.Holder, false, m.now.Add(m.settings.LockTime)
			count, last = count+1, last || m.kind(e) == Last
		}
	}
	if d.Strict && count > limit || last && count > 1 {
		t.Fatalf("%d records are locked, with the limit %d; a last delivery is among them: %t", count, limit, last)
	}
	return count
}

func (m *model) kind(e *entry) Kinds {
	switch {
	case 2*e.failures < m.settings.Deliveries:
		return Ordinary
	case e.singled:
		return Failing
	case e.failures+1 < m.settings.Deliveries:
		return Suspect
	}
	return Last
}

// abandon ends a lock without a verdict. That gives up only a record whose delivery before has ended so too.
func (m *model) abandon(e *entry, counts bool) {
	spared := !e.crashed && e.failures+1 >= m.settings.Deliveries
	m.end(e, counts && !spared)
	e.singled, e.crashed = e.singled && !counts, e.crashed || counts
}

func (m *model) eachHeld(h Holder, fn func(*entry)) {
	for i := range m.entries {
		if e := &m.entries[i]; e.holder != 0 && (h == 0 || e.holder == h) {
			fn(e)
		}
	}
}

func (m *model) end(e *entry, counts bool) {
	if e.holder = 0; counts {
		e.failures++
		if e.unsaved = true; e.failures >= m.settings.Deliveries {
			m.giveUp(e, AtLimit)
		}
	}
}

func (m *model) giveUp(e *entry, cause Cause) {
	if e.finished = m.settings.LetterTopic == ""; !e.finished {
		e.letter = cause
	}
}

// post finishes the first records whose letters are due.
func (m *model) post(t *rapid.T) {
	limit := rapid.Int64Range(1, 5).Draw(t, "letters")
	var got, want []Run
	for _, r := range m.queue.Letters(limit) {
		for o := r.First; o < r.End; o++ {
			got = append(got, Run{First: o, Deliveries: r.Deliveries, Letter: r.Letter})
		}
	}
	for i := range m.entries {
		if e := &m.entries[i]; e.letter != 0 && !e.unsaved && len(want) < int(limit) {
			want = append(want, Run{First: vtop.Offset(i), Deliveries: e.failures, Letter: e.letter})
			e.letter, e.finished, e.unsaved = 0, true, true
		}
	}
	if m.queue.FinishLetters(m.queue.Letters(limit), true); !slices.Equal(got, want) {
		t.Fatalf("the letters %v are due, want %v", got, want)
	}
}

// acknowledge names any offsets, so it is mostly refused.
func (m *model) acknowledge(t *rapid.T) {
	first := vtop.Offset(rapid.IntRange(0, len(m.entries)+1).Draw(t, "first"))
	m.give(t, anyHolder(t), first, rapid.IntRange(1, 4).Draw(t, "count"))
}

func (m *model) acknowledgeHeld(t *rapid.T) {
	h := anyHolder(t)
	from := rapid.IntRange(0, len(m.entries)).Draw(t, "from")
	first := slices.IndexFunc(m.entries[from:], func(e entry) bool { return e.holder == h })
	if first < 0 {
		t.Skip("nothing is held")
	}
	count := 1
	for first += from; first+count < len(m.entries) && m.entries[first+count].holder == h; {
		count++
	}
	m.give(t, h, vtop.Offset(first), rapid.IntRange(1, count).Draw(t, "count"))
}

func (m *model) give(t *rapid.T, h Holder, first vtop.Offset, count int) {
	n := rapid.SampledFrom([]int{1, count}).Draw(t, "verdicts")
	a := Ack{first, first + vtop.Offset(count-1), rapid.SliceOfN(rapid.Int8Range(Gap, Renew), n, n).Draw(t, "verdict")}
	start, valid := m.queue.start, true
	for o := max(a.First, start); o <= a.Last; o++ {
		valid = valid && int(o) < len(m.entries) && m.entries[o].holder == h
	}
	err := errors.Join(CheckAcks([]Ack{a}, true), m.queue.Acknowledge(h, []Ack{a}, m.now, m.settings))
	if valid != (err == nil) {
		t.Fatalf("%+v of holder %d: got %v, but valid is %t", a, h, err, valid)
	}
	for o := max(a.First, start); valid && o <= a.Last; o++ {
		switch e := &m.entries[o]; a.Verdicts[int(o-a.First)%n] {
		case Accept:
			e.holder, e.finished, e.unsaved = 0, true, true
		case Reject:
			e.holder, e.unsaved, e.failures = 0, true, e.failures+1
			m.giveUp(e, Rejected)
		case Renew:
			e.expires = m.now.Add(m.settings.LockTime)
		default:
			e.singled = a.Verdicts[int(o-a.First)%n] == Release && (e.singled || singles(a, max(a.First, start), o))
			e.crashed = false
			m.end(e, true)
		}
	}
}

// singles reports whether the verdicts from an offset on single out the record at another.
func singles(a Ack, from, at vtop.Offset) bool {
	text := "F" // F finishes a record, and r releases it
	for o := from; o <= a.Last; o++ {
		text += string("-FrF-"[a.Verdicts[int(o-a.First)%len(a.Verdicts)]])
	}
	before, after := strings.TrimRight(text[:at-from+1], "r"), strings.TrimLeft(text[at-from+1:], "r")
	return strings.Contains(text, "FrF") && strings.HasSuffix(before, "F") && strings.HasPrefix(after, "F") &&
		len(text)-len(before)-len(after) <= 8
}

func (m *model) endLocks(t *rapid.T) {
	switch h, counts := anyHolder(t), rapid.Bool().Draw(t, "counts"); rapid.IntRange(0, 2).Draw(t, "how") {
	case 0:
		m.queue.Release(h, counts, m.settings)
		m.eachHeld(h, func(e *entry) { m.abandon(e, counts && e.sent) })
		for i := range m.entries {
			m.entries[i].singled = m.entries[i].singled && m.entries[i].holder != 0
		}
	case 1:
		m.queue.Recall(h)
		m.eachHeld(h, func(e *entry) {
			if !e.sent {
				m.end(e, false)
			}
		})
	default:
		m.now = m.now.Add(6 * time.Second)
		m.queue.Expire(m.now, m.settings)
		m.eachHeld(0, func(e *entry) {
			if !e.expires.After(m.now) {
				m.abandon(e, e.sent)
			}
		})
	}
}

func (m *model) save(t *rapid.T) {
	runs, change := m.queue.Unsaved()
	if err := CheckRuns(runs); err != nil {
		t.Fatal(err)
	}
	m.late = append(m.late, runs)
	m.stored = m.stored.With(runs).With(rapid.SampledFrom(m.late).Draw(t, "late copy"))
	m.queue.Saved(change)
	for i := range m.entries {
		e := &m.entries[i]
		e.unsaved, e.storedFinished, e.storedFailures, e.storedLetter = false, e.finished, e.failures, e.letter
	}
}

func (m *model) failOver(*rapid.T) {
	m.queue = NewQueue(m.stored)
	for i := range m.entries {
		e := &m.entries[i]
		e.singled, e.crashed = false, false
		e.holder, e.unsaved, e.finished, e.failures, e.letter = 0, false, e.storedFinished, e.storedFailures, e.storedLetter
	}
}

func (m *model) delete(t *rapid.T) {
	start := min(m.stored.Start+vtop.Offset(rapid.IntRange(0, 3).Draw(t, "deleted")), vtop.Offset(len(m.entries)))
	m.stored = m.stored.From(start)
	m.queue.Trim(m.stored.Start)
	clear(m.entries[:start])
}

// check compares the stored progress with the model, and applies the window of locks.
func (m *model) check(t *rapid.T) {
	if err := m.stored.Check(); err != nil {
		t.Fatal(err)
	}
	var open int64
	holdsLast := map[Holder]bool{}
	for i, e := range m.entries {
		got := runAt(above(m.stored.Runs, vtop.Offset(i)), vtop.Offset(i))
		got.Done = got.Done || vtop.Offset(i) < m.stored.Start
		if e.record && (got.Done != e.storedFinished || !got.Done && got.Deliveries != e.storedFailures ||
			got.Letter != e.storedLetter) {
			t.Fatalf("offset %d is stored as %+v, want %+v", i, got, e)
		}
		if e.holder != 0 || e.failures > 0 && !e.finished {
			open++
		}
		if e.holder != 0 && m.kind(&e) == Last {
			if holdsLast[e.holder] {
				t.Fatalf("offset %d is the second last delivery of holder %d", i, e.holder)
			}
			holdsLast[e.holder] = true
		}
	}
	if open > m.settings.Locks || int64(len(m.stored.Runs)) > 2*m.settings.Locks+1 {
		t.Fatalf("%d records are open in %d runs, with a window of %d", open, len(m.stored.Runs), m.settings.Locks)
	}
}

// drain shows that a member that accepts everything reaches the end, from any state.
func (m *model) drain(t *rapid.T) {
	m.failOver(t)
	for range len(m.entries) + 1 {
		m.lock(t, &Demand{Holder: 1, Settings: m.settings, Now: m.now, Records: 5, Kinds: allKinds})
		for i := range m.entries {
			if e, o := &m.entries[i], vtop.Offset(i); e.holder != 0 {
				if err := m.queue.Acknowledge(1, []Ack{{o, o, []int8{Accept}}}, m.now, m.settings); err != nil {
					t.Fatal(err)
				}
				e.holder, e.finished = 0, true
			}
		}
		m.post(t)
		m.save(t)
	}
	if m.check(t); int(m.stored.Start) != len(m.entries) || len(m.stored.Runs) > 0 {
		t.Fatalf("the progress is %+v, but the log ends at %d", m.stored, len(m.entries))
	}
}

func dense(first, end vtop.Offset) Batch { return Batch{Offsets{first, end}, []Offsets{{first, end}}} }

const allKinds = Ordinary | Suspect | Last | Failing

func demandOf(h Holder) *Demand {
	return &Demand{Holder: h, Settings: Parse(nil), Records: 500, Kinds: allKinds}
}

func TestLock_AStretchedBatchLocksOnlyItsRecords(t *testing.T) {
	q := NewQueue(Progress{})
	locks, more := q.Lock(demandOf(1), Batch{Offsets{0, math.MaxInt32}, []Offsets{{7, 8}}}, nil)
	if want := []Lock{{Offsets{7, 8}, 1}}; !more || !slices.Equal(locks, want) {
		t.Fatalf("got %v, %t; want %v", locks, more, want)
	}
	if next, ok := q.Next(demandOf(2), 0); next != math.MaxInt32 || !ok {
		t.Errorf("the next member begins at %d, %t: the empty offsets must take no room in the window", next, ok)
	}
}

func TestLock_OneBadRecordDoesNotUseUpItsNeighbours(t *testing.T) {
	const bad = 137
	q, stored, settings := NewQueue(Progress{}), Progress{}, Parse(nil)
	var givenUp []Offsets
	var mostLast int64
	for range 1000 {
		locks, _ := q.Lock(demandOf(1), dense(0, 500), nil)
		q.Sent(1, time.Time{})
		for _, l := range locks {
			if l.First > bad || l.End <= bad {
				if err := q.Acknowledge(1, []Ack{{l.First, l.End - 1, []int8{Accept}}}, time.Time{}, settings); err != nil {
					t.Fatal(err)
				}
			}
		}
		q.Release(1, true, settings) // the consumer crashes
		runs, change := q.Unsaved()
		stored, givenUp = stored.With(runs), append(givenUp, q.GivenUp()...)
		q.Saved(change)
		_, last := stored.Suspects(settings)
		mostLast = max(mostLast, last)
	}
	if mostLast != 1 {
		t.Errorf("%d records were left with only their last delivery, want 1", mostLast)
	}
	if want := []Offsets{{bad, bad + 1}}; !slices.Equal(givenUp, want) || stored.Start != 500 {
		t.Errorf("gave up %v and reached %d, want %v and 500", givenUp, stored.Start, want)
	}
}

func TestLock_WithoutMemoryOnlyOldRecordsAreDelivered(t *testing.T) {
	q, d := NewQueue(Progress{Runs: []Run{{First: 2, End: 4, Done: true}}}), demandOf(1)
	d.NoNew = true
	if locks, _ := q.Lock(d, dense(0, 10), nil); !slices.Equal(locks, []Lock{{Offsets{0, 2}, 1}}) {
		t.Errorf("got %v, want only the offsets 0 and 1", locks)
	}
}

func TestAcknowledge_RefusesAllOrNothing(t *testing.T) {
	accept := []int8{Accept}
	for name, tc := range map[string]struct {
		acks []Ack
		want error
	}{
		"overlapping":      {[]Ack{{0, 3, accept}, {2, 4, accept}}, ErrInvalid},
		"one offset twice": {[]Ack{{0, 3, accept}, {3, 4, accept}}, ErrNotLocked},
		"foreign":          {[]Ack{{0, 3, accept}, {4, 5, accept}}, ErrNotLocked},
		"huge":             {[]Ack{{0, 0, accept}, {1, math.MaxInt64, accept}}, ErrInvalid},
		"huge with a list": {[]Ack{{-1, math.MaxInt64, []int8{Accept, Accept}}}, ErrInvalid},
		"negative":         {[]Ack{{math.MinInt64, 0, accept}}, ErrInvalid},
		"a short list":     {[]Ack{{0, 2, []int8{Accept, Accept}}}, ErrInvalid},
		"no verdict":       {[]Ack{{0, 0, nil}}, ErrInvalid},
		"a silent renewal": {[]Ack{{0, 0, []int8{Renew}}}, ErrInvalid},
	} {
		q, d := NewQueue(Progress{}), demandOf(1)
		d.Records, d.Strict = 5, true
		q.Lock(d, dense(0, 10), nil)
		q.Lock(demandOf(2), dense(0, 10), nil)
		before := slices.Clone(q.spans)
		err := CheckAcks(tc.acks, false)
		if err == nil {
			err = q.Acknowledge(1, tc.acks, time.Time{}, Parse(nil))
		}
		if !errors.Is(err, tc.want) || !slices.Equal(q.spans, before) {
			t.Errorf("%s: got %v and %+v, want %v and no change", name, err, q.spans, tc.want)
		}
	}
}

func TestProgress_BelowAndUnread(t *testing.T) {
	p := Progress{10, []Run{{12, 15, true, 0, 0}, {15, 16, false, 2, Rejected}, {18, 20, true, 0, 0}}}
	for end, want := range map[vtop.Offset]Progress{5: {Start: 5}, 13: {10, []Run{{12, 13, true, 0, 0}}},
		20: p} {
		if got := p.Below(end); !reflect.DeepEqual(got, want) {
			t.Errorf("below %d: got %+v, want %+v", end, got, want)
		}
	}
	threeEmpty := func(vtop.Offset) int64 { return 3 }
	for end, want := range map[vtop.Offset]int64{5: 0, 10: 0, 13: 2, 20: 5, 30: 12} {
		if got := p.Unread(end, threeEmpty); got != want {
			t.Errorf("unread below %d: got %d, want %d", end, got, want)
		}
	}
}
