package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// These say how long something may hold a range back before it is a problem.
const (
	// errorGrace covers the election of a leader at the source.
	errorGrace = 15 * time.Second
	// silenceGrace covers a read from the source's object store.
	silenceGrace = time.Minute
	// transactionGrace is Kafka's default limit on the timeout of a transaction.
	transactionGrace = 15 * time.Minute
)

// failure is an error with the topic or range that it affects.
type failure struct {
	subject string
	err     error
}

// reasonsOf returns one reason for each next step, because a source that is down affects all ranges.
func reasonsOf(failures []failure) (out []adminapi.Reason) {
	subjects := map[string][]string{}
	for _, f := range failures {
		e := imports.Explain(f.err)
		if subjects[e.Hint] == nil {
			out = append(out, adminapi.Reason{Message: e.Message, Hint: e.Hint})
		}
		subjects[e.Hint] = append(subjects[e.Hint], f.subject)
	}
	for i := range out {
		out[i].Subject = phrase.SomeOf(subjects[out[i].Hint])
	}
	return out
}

// report returns the progress of the range, and an error if that is a problem.
func (c *cursor) report(now time.Time) (adminapi.ImportedRange, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteCommittedLocked()
	out := adminapi.ImportedRange{Range: c.id.Index, End: int64(c.log.Committed()), Lag: adminapi.Unknown,
		AgeMS: adminapi.Unknown, Missed: c.stored.Missed, Stopped: c.stored.Stopped != "", SourceEnd: int64(c.sourceEnd)}
	if c.sourceEnd >= 0 && c.err == nil && c.stored.Stopped == "" { // otherwise the source's end is out of date (I12)
		out.Lag = c.gaps.Count(vtop.Offset(out.End), c.sourceEnd)
		out.Undecided = c.gaps.Count(c.sourceStable, c.sourceEnd)
	}
	var ahead []adminapi.OffsetSpan
	for _, g := range c.gaps.List {
		if int64(g.To) > out.End {
			ahead, out.Gaps = append(ahead, adminapi.OffsetSpan{From: int64(g.From), To: int64(g.To)}), &ahead
		}
	}
	if !c.reached.at.IsZero() {
		out.AgeMS = max(now.Sub(c.reached.at).Milliseconds(), 0)
	}
	lasting, err := c.obstacleLocked(now)
	if err != nil {
		out.Error = imports.Explain(err).Message
	}
	if !lasting {
		return out, nil
	}
	return out, err
}

var errRechecking = imports.Refuse("",
	"the first copy is being checked for tombstones that have vanished at the source")

func stopped(c fsm.RangeCopy) error {
	return imports.Refuse("the range cannot continue: "+imports.CopyAgain, c.Stopped)
}

func (c *cursor) obstacleLocked(now time.Time) (lasting bool, _ error) {
	switch still := now.Sub(c.moved); {
	case c.stored.Stopped != "":
		return true, stopped(c.stored)
	case c.err != nil:
		return now.Sub(c.errSince) >= errorGrace, c.err
	case c.first.err != nil && c.first.doubted:
		return now.Sub(c.first.errSince) >= errorGrace, c.first.err
	case c.awaitsRecheckLocked():
		return false, errRechecking
	case still < errorGrace:
		return false, nil
	case c.sourceStable < c.sourceEnd && c.log.End() >= c.sourceStable:
		return still >= transactionGrace, imports.Refuse("let its producer end it, or find and abort it at the source with "+
			"kafka-transactions", fmt.Sprintf("an open transaction at offset %d holds the copy back", c.sourceStable))
	default:
		return still >= silenceGrace, imports.Refuse("check the source's brokers, and its quota for the client vtop-import",
			fmt.Sprintf("the source has returned nothing at offset %d for %s", c.log.End(), phrase.Roughly(still)))
	}
}

func (j *job) report(searchSince time.Time) adminapi.LocalImport {
	out := adminapi.LocalImport{StartedAt: time.UnixMilli(j.StartedAt), Ranges: map[string][]adminapi.ImportedRange{}}
	var failures []failure
	if j.blocked != nil {
		failures = append(failures, failure{"all topics", j.blocked})
	}
	for _, c := range slices.SortedFunc(maps.Values(*j.cursors.Load()), func(a, b *cursor) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), a.id.Compare(b.id))
	}) {
		progress, err := c.report(time.Now())
		topic := c.id.Topic.String()
		if out.Ranges[topic] = append(out.Ranges[topic], progress); err != nil {
			failures = append(failures, failure{fmt.Sprintf("%s/%d", c.topic, c.id.Index), err})
		}
	}
	if last := j.search.last.Load(); last != nil {
		lasting, complete := last.problems(j.state().RoutingIndex())
		if last.began.Before(searchSince) {
			last.outdated.Store(true)
			complete = false
		}
		out.Searched, failures = complete, append(failures, lasting...)
	}
	if last := j.watch.last.Load(); last != nil {
		if out.Checked, out.Obstacles = true, last.obstacles; last.unwatched != nil {
			out.Unwatched = imports.Explain(last.unwatched).Message
		}
	}
	out.Problems = reasonsOf(failures)
	return out
}

// logProblems logs each kind of problem when it begins.
func (j *job) logProblems(ctx context.Context) {
	var before []adminapi.Reason
	for range wait.Ticks(ctx, searchAgain) {
		now := j.report(time.Time{}).Problems
		for _, r := range now {
			if !slices.ContainsFunc(before, func(old adminapi.Reason) bool { return old.Hint == r.Hint }) {
				j.service.cfg.Log.Warn("an import cannot copy all records", "import", j.Name, "affected",
					plain.Line(r.Subject), "error", plain.Line(r.Message), "hint", r.Hint)
			}
		}
		before = now
	}
}

// Local returns what this node knows of each import, by name.
func (s *Service) Local(req adminapi.ImportsRequest) map[string]adminapi.LocalImport {
	var since time.Time
	if req.SearchWithinMS > 0 {
		since = time.Now().Add(-time.Duration(req.SearchWithinMS) * time.Millisecond)
	}
	out := map[string]adminapi.LocalImport{}
	for name, j := range s.running() {
		out[name] = j.report(since)
	}
	return out
}
