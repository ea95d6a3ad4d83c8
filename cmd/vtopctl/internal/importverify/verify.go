// Package importverify compares imported topics with their source, as a read_committed consumer sees both. Producers,
// retention and compaction may keep running.
package importverify

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const rangesAtOnce = 4

// Range is the result for one range.
type Range struct {
	Range string `json:"range"`
	// Records counts those that both sides have below the offset End.
	Records int64 `json:"records"`
	End     int64 `json:"end"`
	// Behind counts the offsets that the source had when the comparison began, and that were not copied in time.
	Behind      int64       `json:"behind"`
	Differences int64       `json:"differences"`
	First       *Difference `json:"first_difference,omitempty"`
	// Undecided counts the offsets from the first open transaction on, which are not compared.
	Undecided int64 `json:"undecided"`
	// Error says why the comparison is incomplete.
	Error string `json:"error,omitempty"`
}

// Difference is one offset at which the sides differ.
type Difference struct {
	Offset int64  `json:"offset"`
	What   string `json:"what"`
}

// Equal reports whether the copy has everything, unchanged.
func (r Range) Equal() bool { return r.Behind == 0 && r.Differences == 0 && r.Error == "" }

// Verifier compares topics.
type Verifier struct {
	Source, Copy Cluster
	// Patience is how long it waits for a leader, and for the copy to reach the source's end.
	Patience time.Duration
	// Ranges and Records count the work that is done.
	Ranges, Records atomic.Int64

	// impatient is set once a range has waited in vain, so that a stopped import does not cost that time for each.
	impatient atomic.Bool
}

// Topic compares every range that the source has.
func (v *Verifier) Topic(ctx context.Context, t adminapi.ImportedTopic) []Range {
	id, err := vtop.ParseUUID(t.SourceID)
	there := &side{Cluster: v.Source, name: t.Name, id: id, patience: v.Patience}
	here := &side{Cluster: v.Copy, name: t.Name, patience: v.Patience}
	found, findErr := there.topic(ctx)
	if err = cmp.Or(err, findErr); err != nil {
		return []Range{{Range: t.Name, Error: imports.Explain(err).Message}}
	}
	out := make([]Range, max(len(found.Leaders), len(t.Ranges)))
	parallel.For(len(out), rangesAtOnce, func(i int) {
		c := comparison{Verifier: v, there: there, here: here, index: int32(i), out: &out[i]}
		if c.out.Range = fmt.Sprintf("%s/%d", t.Name, i); i >= len(t.Ranges) {
			c.out.Error = "the import has not created this range yet"
			return
		}
		if t.Compacted {
			c.keys = lastValues{}
		}
		if err := c.run(ctx); err != nil {
			c.out.Error = err.Error()
		} else if t.Ranges[i].Stopped { // the difference can be below the source's log start
			c.out.Error = t.Ranges[i].Error
		}
		v.Ranges.Add(1)
	})
	return out
}

// comparison is that of one range.
type comparison struct {
	*Verifier
	there, here *side
	index       int32
	out         *Range
	// start is the source's log start, as last seen.
	start int64
	// keys is nil unless the topic is compacted.
	keys lastValues
}

func (c *comparison) run(ctx context.Context) error {
	if err := c.findEnd(ctx); err != nil {
		return err
	}
	if err := c.updateStart(ctx); err != nil {
		return err
	}
	err := pairs(c.records(ctx, c.there, c.start, c.out.End), c.records(ctx, c.here, c.start, c.out.End),
		func(there, here *kgo.Record) error { return c.visit(ctx, there, here) })
	if err != nil {
		return err
	}
	return c.compareKeys(ctx)
}

// on names the side in an error.
func (c *comparison) on(s *side, err error) error {
	switch {
	case err == nil:
		return nil
	case s == c.there:
		return fmt.Errorf("cannot read the source: %w", err)
	}
	return fmt.Errorf("cannot read the copy: %w", err)
}

func (c *comparison) records(ctx context.Context, s *side, from, end int64) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		s.records(ctx, c.index, from, end)(func(r *kgo.Record, err error) bool { return yield(r, c.on(s, err)) })
	}
}

func (c *comparison) updateStart(ctx context.Context) (err error) {
	c.start, err = c.there.bound(ctx, c.index, imports.LogStart)
	return c.on(c.there, err)
}

// findEnd asks the copy first, which can then be ahead only if the source has lost records.
func (c *comparison) findEnd(ctx context.Context) error {
	copied, err := c.here.bound(ctx, c.index, imports.LogEnd)
	if err != nil {
		return c.on(c.here, err)
	}
	high, err := c.there.bound(ctx, c.index, imports.LogEnd)
	if err != nil {
		return c.on(c.there, err)
	}
	end, err := c.there.bound(ctx, c.index, imports.LastStable)
	if err != nil {
		return c.on(c.there, err)
	}
	if c.out.Undecided = c.there.count(ctx, c.index, end, high); copied > end {
		c.note(end, fmt.Sprintf("the source ends here, but the copy at offset %d", copied))
	}
	const leastPatience, pause = time.Second, 20 * time.Millisecond
	for began := time.Now(); err == nil && copied < end; copied, err = c.here.bound(ctx, c.index, imports.LogEnd) {
		waited := time.Since(began)
		if waited > c.Patience || waited > leastPatience && c.impatient.Load() || wait.Sleep(ctx, pause) != nil {
			c.impatient.Store(true)
			c.out.Behind = max(c.there.count(ctx, c.index, copied, end), 1) // even a gap is yet to be copied
			break
		}
	}
	c.out.End = min(copied, end)
	return c.on(c.here, err)
}

func (c *comparison) note(offset int64, what string) {
	if c.out.Differences++; c.out.First == nil || offset < c.out.First.Offset {
		c.out.First = &Difference{offset, what}
	}
}

func (c *comparison) visit(ctx context.Context, there, here *kgo.Record) error {
	r := cmp.Or(there, here)
	if c.keys != nil && r.Key != nil {
		c.keys.add(r.Key, there, here)
	}
	switch {
	case there != nil && here != nil:
		c.out.Records++
		c.Records.Add(1)
	case c.keys != nil && (r.Key != nil || there == nil), r.Offset < c.start: // Kafka also compacts keyless records
		return nil
	case c.out.Differences == 0: // the source may have deleted the record meanwhile
		if err := c.updateStart(ctx); err != nil || r.Offset < c.start {
			return err
		}
	}
	if what := differs(there, here); what != "" {
		c.note(r.Offset, what)
	}
	return nil
}

// compareKeys reports the keys whose last values differ, unless a record above the compared end has replaced them.
func (c *comparison) compareKeys(ctx context.Context) error {
	maps.DeleteFunc(c.keys, func(_ keyID, ends valueEnds) bool { return ends.there == ends.here })
	if len(c.keys) == 0 {
		return nil
	}
	end, err := c.there.bound(ctx, c.index, imports.LastStable)
	if err != nil {
		return c.on(c.there, err)
	}
	for r, err := range c.records(ctx, c.there, c.out.End, end) {
		if err != nil {
			return err
		}
		delete(c.keys, idOf(r.Key))
	}
	if err := c.updateStart(ctx); err != nil {
		return err
	}
	for _, ends := range c.keys {
		if ends.there > max(ends.here, c.start) {
			c.note(ends.there-1, "this is a key's last value only at the source")
		} else if ends.here > c.start {
			c.note(ends.here-1, "this is a key's last value only in the copy")
		}
	}
	return nil
}
