package history

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

const limit = time.Minute

// play simulates a correct range and records the history of its clients: concurrent writers, a reader, and a client
// that queries the end offset.
type play struct {
	rng   *rand.Rand
	h     *History
	now   time.Time
	log   []uint64
	last  uint64
	read  int
	under []call
}

type call struct {
	id   uint64
	at   time.Time
	took int64 // offset; -1 until it is in the log
}

func newPlay(seed uint64, copies bool) *play {
	h := New(copies)
	return &play{rng: rand.New(rand.NewPCG(seed, 1)), h: h, now: h.began}
}

// tick advances the time by one step, and returns the middle of that step.
func (p *play) tick() time.Time {
	p.now = p.now.Add(time.Millisecond)
	return p.now
}

// run simulates the given number of steps.
func (p *play) run(steps int) {
	for range steps {
		switch p.rng.IntN(6) {
		case 0, 1:
			if len(p.under) < 16 {
				p.last++
				p.under = append(p.under, call{id: p.last, at: p.tick(), took: -1})
			}
		case 2, 3:
			p.settleOne()
		case 4:
			n := p.rng.IntN(len(p.log) - p.read + 1)
			if n > 0 {
				p.h.Read(int64(p.read), append([]uint64(nil), p.log[p.read:p.read+n]...), p.tick())
				p.read += n
			}
		default:
			from, end := p.tick(), int64(len(p.log))
			p.h.End(end, from, p.tick())
		}
	}
}

// settleOne appends one record in flight to the log, or responds to its client. Some clients never get a response.
func (p *play) settleOne() {
	if len(p.under) == 0 {
		return
	}
	i := p.rng.IntN(len(p.under))
	c := &p.under[i]
	if c.took < 0 {
		c.took = int64(len(p.log))
		p.log = append(p.log, c.id)
		return
	}
	if p.rng.IntN(20) == 0 {
		p.h.Unanswered(c.id, c.at)
	} else {
		p.h.Appended(c.id, c.took, c.at, p.tick())
	}
	p.under = append(p.under[:i], p.under[i+1:]...)
}

// quiet completes all appends in flight. Records that never reached the log get no response.
func (p *play) quiet() {
	for _, c := range p.under {
		if c.took < 0 {
			p.h.Unanswered(c.id, c.at)
		} else {
			p.h.Appended(c.id, c.took, c.at, p.tick())
		}
	}
	p.under = nil
}

func (p *play) check() error { return p.h.Check(append([]uint64(nil), p.log...), limit) }

func TestHistory_AcceptsACorrectLog(t *testing.T) {
	for seed := range uint64(20) {
		p := newPlay(seed, false)
		for window := range 3 {
			p.run(2000)
			p.quiet()
			if err := p.check(); err != nil {
				t.Fatalf("seed %d, window %d: %v", seed, window, err)
			}
			p.now = p.h.window // a moment later
		}
	}
}

// Each case plants one error in a correct history, and the check must find it.
func TestHistory_FindsPlantedErrors(t *testing.T) {
	for name, c := range map[string]struct {
		plant func(p *play)
		says  string
	}{
		"lost at the end": {func(p *play) {
			p.h.Appended(p.last+1, int64(len(p.log)), p.tick(), p.tick())
		}, "lost"},
		"lost in the middle": {func(p *play) {
			p.log = append(p.log[:5], p.log[6:]...)
		}, "lost"},
		"duplicated": {func(p *play) {
			p.log = append(p.log, p.log[len(p.log)-1])
		}, "not written"},
		"reordered": {func(p *play) {
			p.log[7], p.log[8] = p.log[8], p.log[7]
		}, ""},
		"rewritten after it was acknowledged": {func(p *play) {
			p.log[9] = p.last + 100
		}, "lost"},
		"rewritten after it was read, never acknowledged": {func(p *play) {
			at := int64(len(p.log))
			p.h.Unanswered(p.last+1, p.tick())
			p.h.Read(at, []uint64{p.last + 1}, p.tick())
			p.h.Appended(p.last+2, at, p.tick(), p.tick())
			p.log = append(p.log, p.last+2)
		}, "rewritten"},
		"two readers see two values": {func(p *play) {
			p.h.Read(3, []uint64{p.log[4]}, p.tick())
		}, "rewritten"},
		"read before it was written": {func(p *play) {
			at := int64(len(p.log))
			p.h.Read(at, []uint64{p.last + 1}, p.tick())
			p.h.Appended(p.last+1, at, p.tick(), p.tick())
			p.log = append(p.log, p.last+1)
		}, "before it was committed"},
		"the end goes back": {func(p *play) {
			p.h.End(int64(len(p.log)-1), p.tick(), p.tick())
		}, "not shown after"},
		"the end is ahead": {func(p *play) {
			p.h.End(int64(len(p.log)+1), p.tick(), p.tick())
		}, "before it was committed"},
		"nobody wrote it": {func(p *play) {
			p.log = append(p.log, p.last+7)
		}, "not written"},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(5) {
				p := newPlay(seed, false)
				p.run(1000)
				p.quiet()
				p.read = len(p.log)
				p.tick()
				c.plant(p)
				err := p.check()
				if err == nil || errors.Is(err, ErrUndecided) || !strings.Contains(err.Error(), c.says) {
					t.Fatalf("seed %d: %v, want one that says %q", seed, err, c.says)
				}
			}
		})
	}
}

// The check also covers the records of earlier windows.
func TestHistory_EarlierWindows(t *testing.T) {
	p := newPlay(3, false)
	p.run(500)
	p.quiet()
	if err := p.check(); err != nil {
		t.Fatal(err)
	}
	p.h.Read(2, []uint64{p.log[3]}, p.tick())
	if err := p.check(); err == nil {
		t.Error("a wrong read of an offset from an earlier window was accepted")
	}
	p.log[4]++
	if err := p.check(); err == nil || !strings.Contains(err.Error(), "had record") {
		t.Errorf("a record of an earlier window was rewritten: %v", err)
	}
	p.log = p.log[:10]
	if err := p.check(); err == nil || !strings.Contains(err.Error(), "ended at") {
		t.Errorf("the log became shorter: %v", err)
	}
}

// A producer that isn't idempotent may cause duplicates, but only of records that it sent.
func TestHistory_Copies(t *testing.T) {
	for _, copies := range []bool{false, true} {
		p := newPlay(4, copies)
		p.run(500)
		p.quiet()
		p.log = append(p.log, p.log[len(p.log)-1], p.log[len(p.log)-2])
		if err := p.check(); (err == nil) != copies {
			t.Errorf("copies allowed %v: %v", copies, err)
		}
	}
	p := newPlay(4, true)
	p.run(500)
	p.quiet()
	p.log = append(p.log, p.last+1)
	if err := p.check(); err == nil {
		t.Error("a record that was never sent was accepted as a duplicate")
	}
}
