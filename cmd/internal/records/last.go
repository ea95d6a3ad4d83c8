package records

import (
	"context"
	"slices"
)

const (
	// sortedBytes limits the records that writeLast keeps in memory to sort them by time.
	sortedBytes = 32 << 20
	// recordOverhead is the memory of a record without its contents.
	recordOverhead = 256
)

// mark is a matching record. Once the matches exceed sortedBytes, record is nil, and it must be read again.
type mark struct {
	offset, time int64
	record       *Record
}

// writeLast writes the newest Query.Last matching records, and moves each span past them. Offsets can't be subtracted
// to find them, because of the filter and of compaction.
func (c *consumer) writeLast(ctx context.Context, spans []span) error {
	found, err := c.searchBackwards(ctx, spans)
	if err != nil {
		return err
	}
	// The records are merged from the ends of the ranges, so that those of each range keep their order.
	taken := map[int32]int{}
	var order []int32
	var kept []*Record
	for len(order) < c.query.Last {
		newest, at := int32(AnyRange), int64(0)
		for _, sp := range spans {
			marks := found[sp.index]
			if left := len(marks) - taken[sp.index]; left > 0 && (newest == AnyRange || marks[left-1].time >= at) {
				newest, at = sp.index, marks[left-1].time
			}
		}
		if newest == AnyRange {
			break
		}
		taken[newest]++
		order = append(order, newest)
		if marks := found[newest]; marks[len(marks)-taken[newest]].record != nil {
			kept = append(kept, marks[len(marks)-taken[newest]].record)
		}
	}
	clear(c.cursors)
	for i, sp := range spans {
		if marks, n := found[sp.index], taken[sp.index]; n > 0 && len(kept) < len(order) {
			sp.next, sp.stop = marks[len(marks)-n].offset, marks[len(marks)-1].offset+1
			c.add(sp)
		}
		spans[i].next = sp.stable
	}
	if len(kept) < len(order) {
		slices.Reverse(order)
		return c.writeInOrder(ctx, order)
	}
	for _, r := range slices.Backward(kept) {
		if err := c.write(r); err != nil {
			return err
		}
	}
	return nil
}

// searchBackwards returns up to Query.Last matches from the end of each span, oldest first. It reads ever larger parts
// of a range until it has enough.
func (c *consumer) searchBackwards(ctx context.Context, spans []span) (map[int32][]mark, error) {
	want, found, part := c.query.Last, map[int32][]mark{}, map[int32][]mark{}
	matches, bytes := 0, 0
	c.visit = func(r *Record) error {
		if !c.query.Filter.Matches(r) {
			return nil
		}
		m := mark{offset: r.Offset, time: r.Timestamp.UnixMilli()}
		if matches, bytes = matches+1, bytes+recordOverhead+sizeOf(r); bytes <= sortedBytes {
			m.record = Clone(r)
		}
		marks := append(part[r.Partition], m)
		part[r.Partition] = marks[max(0, len(marks)-want):]
		if c.observer.Candidate != nil {
			c.observer.Candidate(r)
		}
		return nil
	}
	defer func() { c.visit = c.write }()
	unread := slices.Clone(spans)
	for size := int64(want); ; size *= 4 {
		clear(c.cursors)
		var earlier int64
		for i := range unread {
			sp := unread[i]
			if sp.stop = min(sp.stop, sp.stable); len(found[sp.index]) < want && sp.stop > sp.start {
				sp.next = max(sp.start, sp.stop-size)
				unread[i].stop, earlier = sp.next, earlier+sp.next-sp.start
				c.add(sp)
			}
		}
		if len(c.cursors) == 0 {
			return found, nil
		}
		if err := c.run(ctx, func() (bool, error) {
			if p := c.progress(); c.observer.Progress != nil {
				p.Remaining, p.Matched = p.Remaining+earlier, int64(min(matches, want))
				c.observer.Progress(p)
			}
			return false, nil
		}); err != nil {
			return nil, err
		}
		for index, marks := range part {
			marks = append(marks, found[index]...)
			found[index] = marks[max(0, len(marks)-want):]
		}
		clear(part)
	}
}

// writeInOrder reads the spans of the scan. order has the range of each matching record. If the records don't fit into
// sortedBytes, they are in that order only in parts.
func (c *consumer) writeInOrder(ctx context.Context, order []int32) error {
	held, bytes := map[int32][]*Record{}, 0
	release := func() error {
		rest := order[:0]
		for _, index := range order {
			if len(held[index]) == 0 {
				rest = append(rest, index)
				continue
			}
			if err := c.write(held[index][0]); err != nil {
				return err
			}
			held[index] = held[index][1:]
		}
		clear(held)
		order, bytes = rest, 0
		return nil
	}
	c.visit = func(r *Record) error {
		if !c.query.Filter.Matches(r) {
			return nil
		}
		held[r.Partition] = append(held[r.Partition], Clone(r))
		if bytes += recordOverhead + sizeOf(r); bytes > sortedBytes {
			return release()
		}
		return nil
	}
	read := c.read
	defer func() { c.visit, c.read = c.write, read }() // the search has counted these records
	if err := c.run(ctx, func() (bool, error) { return false, c.step() }); err != nil {
		return err
	}
	return release()
}
