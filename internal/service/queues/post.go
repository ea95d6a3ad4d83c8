package queues

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/wait"
)

// A queue with records that wait for their dead letters has one goroutine that writes them. It never gives up while the
// group names a topic for them, even if the window fills.

const (
	// maxPosting limits the queues that write letters at the same time, and maxLetters those of one append (I13).
	maxPosting, maxLetters = 16, 1000
	// postTime limits one append, and maxPostPause the time between two attempts.
	postTime, maxPostPause = 5 * time.Second, 2 * time.Second
	// sweepEvery is how soon a new leader finds the waiting letters of a range that no member reads.
	sweepEvery = 2 * time.Second
)

// runSweep loads the queues that have waiting letters.
func (s *Service) runSweep() {
	for wait.Sleep(s.ctx, wait.UntilTick(sweepEvery)) == nil {
		st := s.cfg.State()
		for p := range st.Shares().All() {
			if p.Letters() == 0 {
				continue
			}
			if g, ok := st.Group(p.Group); ok && g.Kind == fsm.GroupShare {
				_, _, _ = s.queueOf(queueKey{g.ID, p.Range}) // it fails unless this node leads the range
			}
		}
	}
}

// settingsOf returns the settings of a group, without those that the cluster's level lacks. A restore can bring them.
func settingsOf(st *fsm.State, group string) share.Settings {
	settings := share.Parse(st.GroupConfig(group))
	if !feature.Enabled(feature.DeadLetters, st.Cluster().Level) {
		settings.LetterTopic = ""
	}
	return settings
}

// startsPostingLocked reports whether the caller must start post, because letters are due and it does not run.
func (q *queue) startsPostingLocked() bool {
	starts := !q.posting && len(q.rules.Letters(1)) > 0
	q.posting = q.posting || starts
	return starts
}

// goPostLocked needs Service.mu, with which Close ends the context.
func (s *Service) goPostLocked(q *queue) {
	if s.ctx.Err() == nil {
		s.wg.Go(q.post)
	}
}

// post returns when no letter is due, or the queue is dropped.
func (q *queue) post() {
	for pause := retryPause; q.service.ctx.Err() == nil; {
		st := q.service.cfg.State()
		if err := q.checkCurrent(st); err != nil {
			q.drop(err)
			return
		}
		due := q.dueLetters(st)
		if len(due) == 0 {
			return
		}
		err := q.postOnce(st, due)
		if q.noteAttempt(err); err == nil {
			pause = retryPause
			continue
		}
		_ = wait.Sleep(q.service.ctx, pause) // the loop checks ctx
		pause = min(2*pause, maxPostPause)
	}
}

// dueLetters returns one run for each record. If it returns none, post must return.
func (q *queue) dueLetters(st *fsm.State) (due []share.Run) {
	p, _ := st.Shares().Get(q.group, q.r)
	_ = q.use(func(rules *share.Queue) error { // a dropped queue has none
		rules.Trim(p.Start)
		for _, run := range rules.Letters(maxLetters) {
			for at := run.First; at < run.End; at++ {
				due = append(due, share.Run{First: at, End: at + 1, Deliveries: run.Deliveries, Letter: run.Letter})
			}
		}
		if q.posting = len(due) > 0; !q.posting {
			q.failure = LetterFailure{}
		}
		return nil
	})
	return due
}

// postOnce finishes some of the records, unless it returns an error.
func (q *queue) postOnce(st *fsm.State, due []share.Run) error {
	settings := settingsOf(st, q.group)
	topic, _ := st.Topic(q.r.Topic)
	source, _ := fsm.FormerName(topic.Name)
	writes := settings.LetterTopic != "" && settings.LetterTopic != source // a letter about a letter would loop
	if writes {
		target, err := LetterTopic(st, settings.LetterTopic)
		if err != nil {
			return err
		}
		n, err := q.write(&envelope{queue: q, source: source, due: due}, target, settings.LetterCopy)
		if due = due[:n]; err != nil {
			return err
		}
		q.service.letters.Add(uint64(n))
	}
	return q.use(func(rules *share.Queue) error {
		rules.FinishLetters(due, writes)
		return nil
	})
}

// write appends the first letters of an envelope, and returns their number. Those of a range go to one range.
func (q *queue) write(e *envelope, target *fsm.Topic, copies bool) (int, error) {
	s := q.service
	if err := s.posts.Acquire(s.ctx, 1); err != nil {
		return 0, err
	}
	defer s.posts.Release(1)
	e.letterBundle = newLetterBundle(target.Settings(), s.cfg.Now().UnixMilli())
	if !copies {
		e.skipTo(e.due[len(e.due)-1].End, "")
	} else if err := e.copyRecords(); err != nil && e.Len() == 0 {
		return 0, fmt.Errorf("read the record at offset %d for its copy: %w", e.due[0].First, err)
	}
	b, err := e.Batch()
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(s.ctx, postTime)
	defer cancel()
	to := vtop.Range{Topic: target.ID, Index: q.r.Index % target.Ranges}
	if err := s.cfg.Append(ctx, to, b); err != nil {
		return 0, fmt.Errorf("append to %s/%d: %w", target.Name, to.Index, err)
	}
	return e.Len(), nil
}

// LetterFailure says that every attempt to write the dead letters of a range has failed since some time.
type LetterFailure struct {
	Group string
	Range vtop.Range
	Since time.Time
	Err   error
}

func (q *queue) noteAttempt(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case err == nil:
		q.failure = LetterFailure{}
	case q.failure.Err == nil:
		q.failure = LetterFailure{q.group, q.r, time.Now(), err}
		q.service.cfg.Log.Warn("failed to write dead letters, retrying", "group", q.group, "range", q.r.String(),
			"error", err)
	default:
		q.failure.Err = err
	}
}

// LetterFailures returns those of the ranges that this node leads, in no order.
func (s *Service) LetterFailures() (all []LetterFailure) {
	for _, q := range s.allQueues() {
		q.mu.Lock()
		if q.gone == nil && q.failure.Err != nil {
			all = append(all, q.failure)
		}
		q.mu.Unlock()
	}
	return all
}

// envelope fills a Bundle with the letters for the first records of due, in their order.
type envelope struct {
	*letterBundle
	queue *queue
	// source is the name of the records' topic. due has one run for each record.
	source string
	due    []share.Run
	full   bool
}

var errNothingRead = errors.New("the range cannot be read there right now")

// wants reports whether the next letter is for an offset below end.
func (e *envelope) wants(end vtop.Offset) bool {
	return !e.full && e.Len() < len(e.due) && e.due[e.Len()].First < end
}

func (e *envelope) add(of *batch.Record, noCopy string) {
	r := e.due[e.Len()]
	e.full = !e.Add(Letter{Topic: e.source, Range: e.queue.r.Index, Offset: r.First, Group: e.queue.group,
		Deliveries: r.Deliveries, Message: LetterMessage(r.Letter), TopicID: e.queue.r.Topic.String(), NoCopy: noCopy}, of)
}

// skipTo adds the letters for the offsets below end, without copies.
func (e *envelope) skipTo(end vtop.Offset, why string) {
	for e.wants(end) {
		e.add(nil, why)
	}
}

// copyRecords adds letters with copies. As for a fetch, only a batch that was read proves that a record is gone.
func (e *envelope) copyRecords() error {
	const compacted = "compaction has removed the record"
	var decoder batch.Decoder
	var buf []byte
	for e.wants(e.due[len(e.due)-1].End) {
		had := e.Len()
		got, err := e.queue.service.cfg.Ranges.Fetch(e.queue.r, vtop.FetchSpec{Offset: e.due[had].First, MaxBytes: firstRead,
			AtLeastOne: true, ClientEpoch: e.queue.epoch, LastFetchedEpoch: -1, Wait: true}, buf[:0])
		if buf = got.Dst; err != nil {
			return err
		}
		for b := range batch.All(buf) { // Fetch has verified them
			if !e.wants(b.LastOffset() + 1) {
				continue
			}
			if err := decoder.Each(b, func(r batch.Record) error {
				if e.skipTo(r.Offset, compacted); e.wants(r.Offset + 1) {
					e.add(&r, "")
				}
				return nil
			}); err != nil { // that may be why no member could process it
				e.skipTo(b.LastOffset()+1, "the record cannot be decoded")
			}
			e.skipTo(b.LastOffset()+1, compacted)
		}
		if e.Len() == had && !e.full {
			return errNothingRead
		}
	}
	return nil
}
