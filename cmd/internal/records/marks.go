package records

import (
	"cmp"
	"context"
	"slices"
)

// This file has what Query.First and Query.Last share: both find their records before they write any.

const (
	// sortedBytes limits the records that are kept in memory to sort them by time.
	sortedBytes = 32 << 20
	// recordOverhead is the memory of a record without its contents.
	recordOverhead = 256
	// keptBytes is what a record counts for a Keeper. It is more than that needs, because many searches run at a time.
	keptBytes = 8 << 10
)

// mark is a matching record. Once the matches exceed sortedBytes, write is nil, and it must be read again.
type mark struct {
	index  int32
	offset int64
	// time orders the records of different ranges. It is the latest timestamp of the range's marks up to this one,
	// because a record is not older than those before it, whatever its producer says.
	time  int64
	write func() error
}

func compareMarks(a, b mark) int {
	return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.index, b.index), cmp.Compare(a.offset, b.offset))
}

// marker makes the marks of one search.
type marker struct {
	*consumer
	matches, bytes int
}

func (m *marker) mark(r *Record) mark {
	out := mark{index: r.Partition, offset: r.Offset, time: r.Timestamp.UnixMilli()}
	if m.matches, m.bytes = m.matches+1, m.bytes+m.costOf(r); m.bytes <= sortedBytes {
		out.write = m.keep(r)
	}
	if m.observer.Candidate != nil {
		m.observer.Candidate(r)
	}
	return out
}

// costOf returns the memory that keep needs.
func (c *consumer) costOf(r *Record) int {
	if _, ok := c.sink.(Keeper); ok {
		return keptBytes
	}
	return recordOverhead + SizeOf(r)
}

// keep returns a function that writes a matching record later.
func (c *consumer) keep(r *Record) func() error {
	if keeper, ok := c.sink.(Keeper); ok {
		return keeper.Keep(r)
	}
	r = Clone(r)
	return func() error { return c.sink.Write(r) }
}

// writeKept takes a result of keep.
func (c *consumer) writeKept(write func() error) error {
	if c.enough() {
		return errEnough
	}
	err := write()
	if err == nil {
		c.matched++
	}
	return err
}

// reportPage says where the next page begins in each range, unless the marks are all that is left.
func (c *consumer) reportPage(spans []span, marks []mark) {
	if c.observer.Page == nil || len(marks) < max(c.query.First, c.query.Last) {
		return
	}
	offsets, backwards := make([]int64, len(c.layout.leaders)), c.query.Last > 0
	for _, sp := range spans {
		if offsets[sp.index] = min(sp.next, sp.end); backwards {
			offsets[sp.index] = min(sp.stop, sp.stable)
		}
	}
	for _, m := range marks {
		if backwards {
			offsets[m.index] = min(offsets[m.index], m.offset)
		} else {
			offsets[m.index] = max(offsets[m.index], m.offset+1)
		}
	}
	if !backwards || slices.ContainsFunc(spans, func(sp span) bool { return offsets[sp.index] > sp.start }) {
		c.observer.Page(offsets)
	}
}

// search reads the spans of the scan. Its progress counts up to want matches, and later more offsets as remaining.
func (c *consumer) search(ctx context.Context, m *marker, want int, later int64) error {
	return c.run(ctx, func() (bool, error) {
		if p := c.progress(); c.observer.Progress != nil {
			p.Remaining, p.Matched = p.Remaining+later, int64(min(m.matches, want))
			c.observer.Progress(p)
		}
		return false, nil
	})
}

// writeMarks writes the records of sorted marks. Those of one range must be successive matches.
func (c *consumer) writeMarks(ctx context.Context, spans []span, marks []mark) error {
	clear(c.cursors)
	if !slices.ContainsFunc(marks, func(m mark) bool { return m.write == nil }) {
		for _, m := range marks {
			if err := c.writeKept(m.write); err != nil {
				return err
			}
		}
		return nil
	}
	order, first, last := make([]int32, len(marks)), map[int32]int64{}, map[int32]int64{}
	for i, m := range marks {
		if _, seen := first[m.index]; !seen {
			first[m.index] = m.offset
		}
		order[i], last[m.index] = m.index, m.offset
	}
	for _, sp := range spans {
		if from, found := first[sp.index]; found {
			sp.next, sp.stop = from, last[sp.index]+1
			c.add(sp)
		}
	}
	return c.writeInOrder(ctx, order)
}

// writeInOrder reads the spans of the scan. order has the range of each matching record. If the records don't fit into
// sortedBytes, they are in that order only in parts.
func (c *consumer) writeInOrder(ctx context.Context, order []int32) error {
	held, bytes := map[int32][]func() error{}, 0
	release := func() error {
		rest := order[:0]
		for _, index := range order {
			if len(held[index]) == 0 {
				rest = append(rest, index)
				continue
			}
			if err := c.writeKept(held[index][0]); err != nil {
				return err
			}
			held[index] = held[index][1:]
		}
		clear(held)
		order, bytes = rest, 0
		return nil
	}
	c.visit = func(r *Record) error {
		if ok, err := c.selects(r); !ok {
			return err
		}
		held[r.Partition] = append(held[r.Partition], c.keep(r))
		if bytes += c.costOf(r); bytes > sortedBytes {
			return release()
		}
		return nil
	}
	read, unchecked := c.read, c.unchecked
	defer func() { c.visit, c.read, c.unchecked = c.write, read, unchecked }() // the search has counted these records
	if err := c.run(ctx, func() (bool, error) { return false, c.step() }); err != nil {
		return err
	}
	return release()
}
