package share

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
)

// The errors of an acknowledgement. They are wrapped with details.
var (
	// ErrInvalid is for a request that no correct client sends.
	ErrInvalid = errors.New("invalid request")
	// ErrNotLocked is for a record that the member does not hold, usually because its lock has expired.
	ErrNotLocked = errors.New("the member does not hold the record")
)

// The verdicts on a record, with Kafka's numbers.
const (
	// Gap says that the response had no record at the offset. Only records are locked, so it counts as Release.
	Gap int8 = iota
	Accept
	Release
	Reject
	Renew
	// abandon and handBack are no verdicts. Only Closing returns them.
	abandon
	handBack
)

// HandBackTag is a tagged field of Kafka's ShareAcknowledge, far above those that Kafka assigns. With it, a member says
// that it is about to stop, and that none of the records that it holds is the cause. Other servers ignore the field.
const HandBackTag = 0x7674

// Ack acknowledges the offsets from First to Last. It has one verdict for all of them, or one for each.
type Ack struct {
	First, Last vtop.Offset
	Verdicts    []int8
}

// CheckAcks checks the form of a request's acknowledgements for one range. renews says that it may have Renew.
func CheckAcks(acks []Ack, renews bool) error {
	last := vtop.Offset(-1)
	for _, a := range acks {
		switch n := len(a.Verdicts); {
		case a.First > a.Last || a.First < last:
			return fmt.Errorf("%w: the acknowledged offsets %d to %d are out of order", ErrInvalid, a.First, a.Last)
		case n == 0 || n > 1 && a.Last-a.First != vtop.Offset(n-1):
			return fmt.Errorf("%w: %d acknowledgements for the offsets %d to %d: want one, or one for each", ErrInvalid, n,
				a.First, a.Last)
		}
		for _, v := range a.Verdicts {
			if v < Gap || v > Renew || v == Renew && !renews {
				return fmt.Errorf("%w: acknowledgement of type %d: want 0 to 3, or 4 in a request that renews", ErrInvalid, v)
			}
		}
		last = a.Last
	}
	return nil
}

// Closing returns the meaning of checked acknowledgements that come with the end of their session. A client that closes
// after an exception releases all that it holds, so such a release counts as a crash does. It does not count at all if
// the member hands its records back.
func Closing(acks []Ack, handsBack bool) []Ack {
	acks, meaning := slices.Clone(acks), abandon
	if handsBack {
		meaning = handBack
	}
	for i := range acks {
		verdicts := slices.Clone(acks[i].Verdicts)
		for j, v := range verdicts {
			if v == Release {
				verdicts[j] = meaning
			}
		}
		acks[i].Verdicts = verdicts
	}
	return acks
}

// Acknowledge applies acknowledgements that have passed CheckAcks: all of them, or after an error none. It ignores the
// offsets below the start, as Kafka does.
func (q *Queue) Acknowledge(h Holder, acks []Ack, now time.Time, settings Settings) error {
	if err := q.checkHolder(h, acks, settings); err != nil {
		return err
	}
	defer q.tidy()
	runs := verdictRuns(acks, q.start)
	singleOut(runs)
	for _, run := range runs {
		q.edit(run.Offsets, func(s *span) {
			switch {
			case run.verdict == Reject && settings.LetterTopic != "":
				s.state = state{deliveries: s.deliveries, letter: Rejected, change: q.nextChange()}
			case run.verdict == Reject:
				s.state = state{done: true, lost: Rejected, change: q.nextChange()}
			case run.verdict == Accept:
				s.state = state{done: true, change: q.nextChange()}
			case run.verdict == Renew:
				s.expires, s.renewed = now.Add(settings.LockTime), true
			case run.verdict == handBack:
				undo(s)
			case run.verdict == abandon:
				s.sent = true // the member has it, even if the leader has not yet noted that
				q.unlock(s, true, settings)
			case run.verdict == Release && (run.singled || s.failure == singledOut):
				q.fail(s, singledOut, settings)
			default:
				q.fail(s, unexplained, settings)
			}
		})
	}
	return nil
}

// verdictRun is the verdict on consecutive offsets.
type verdictRun struct {
	Offsets
	verdict int8
	// singled says that each of the records has failed by itself.
	singled bool
}

// singleOut marks the short releases between finished records, if one of them has a single record. Otherwise the member
// may release a whole poll, or a part of it, because of one record.
func singleOut(runs []verdictRun) {
	const short = 8
	between := func(i int) bool {
		return runs[i].verdict == Release && i+1 < len(runs) && runs[i+1].finishes() && (i == 0 || runs[i-1].finishes())
	}
	judgesEach := false
	for i := range runs {
		judgesEach = judgesEach || between(i) && runs[i].Len() == 1
	}
	for i := range runs {
		runs[i].singled = judgesEach && between(i) && runs[i].Len() <= short
	}
}

func (r verdictRun) finishes() bool { return r.verdict == Accept || r.verdict == Reject }

// verdictRuns returns the verdicts on the offsets from start on, in order.
func verdictRuns(acks []Ack, start vtop.Offset) (runs []verdictRun) {
	for _, a := range acks {
		for first := max(a.First, start); first <= a.Last; {
			verdict, end := a.runAt(first)
			runs, first = append(runs, verdictRun{Offsets: Offsets{first, end}, verdict: verdict}), end
		}
	}
	return runs
}

// runAt returns the verdict on an offset, and where the next other one begins.
func (a Ack) runAt(at vtop.Offset) (verdict int8, end vtop.Offset) {
	if len(a.Verdicts) == 1 {
		return a.Verdicts[0], a.Last + 1
	}
	verdict, end = a.Verdicts[at-a.First], at+1
	for end <= a.Last && a.Verdicts[end-a.First] == verdict {
		end++
	}
	return verdict, end
}

// checkHolder takes time for the spans, not for the offsets that the request names.
func (q *Queue) checkHolder(h Holder, acks []Ack, settings Settings) error {
	last := vtop.Offset(-1)
	for _, a := range acks {
		switch {
		case a.Last < q.start:
			continue
		case len(q.spans) == 0:
			return fmt.Errorf("%w: no record of the range is in progress", ErrNotLocked)
		case a.Last >= q.end():
			return fmt.Errorf("%w: offset %d is acknowledged, but only those below %d were delivered", ErrInvalid, a.Last,
				q.end())
		case a.First == last:
			return fmt.Errorf("%w: offset %d is acknowledged twice", ErrNotLocked, last)
		case !settings.Renew && a.renews():
			return fmt.Errorf("%w any longer than its lock lasts: the group has %s=false", ErrNotLocked, SettingRenew)
		}
		for i := q.find(a.First); i < len(q.spans) && q.spans[i].First <= a.Last; i++ {
			if s := q.spans[i]; s.holder != h {
				return fmt.Errorf("%w at offset %d: its lock has ended, or it was acknowledged before", ErrNotLocked,
					max(s.First, a.First))
			}
		}
		last = a.Last
	}
	return nil
}

func (a Ack) renews() bool { return slices.Contains(a.Verdicts, Renew) }

// A record that waits for its dead letter is never delivered again, and keeps its room in the window. It is finished
// only after the letter is written. So a failover can repeat a letter, but cannot lose one.

// Letters returns the first records that wait for their letter, at most limit. That state is saved, so no leader will
// deliver them again.
func (q *Queue) Letters(limit int64) (runs []Run) {
	for _, s := range q.spans {
		if s.letter == 0 || s.change != 0 {
			continue
		}
		if s.Len() > limit {
			s.End = s.First + vtop.Offset(limit)
		}
		runs = append(runs, Run{First: s.First, End: s.End, Deliveries: s.deliveries, Letter: s.letter})
		if limit -= s.Len(); limit == 0 {
			break
		}
	}
	return runs
}

// FinishLetters finishes records that Letters has returned. Unless their letters are written, they are given up.
func (q *Queue) FinishLetters(runs []Run, written bool) {
	defer q.tidy()
	for _, r := range runs {
		q.edit(Offsets{r.First, r.End}, func(s *span) {
			if written {
				s.state = state{done: true, change: q.nextChange()}
			} else {
				q.giveUp(s, s.letter)
			}
		})
	}
}
