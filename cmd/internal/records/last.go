package records

import (
	"context"
	"slices"
)

// sortedBytes limits the records that writeLast keeps in memory to sort them by time.
const sortedBytes = 32 << 20

// mark is a matching record without its contents.
type mark struct{ offset, time int64 }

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
	}
	clear(c.cursors)
	for i, sp := range spans {
		if marks, n := found[sp.index], taken[sp.index]; n > 0 {
			sp.next, sp.stop = marks[len(marks)-n].offset, marks[len(marks)-1].offset+1
			c.add(sp)
		}
		spans[i].next = sp.stable
	}
	slices.Reverse(order)
	return c.writeInOrder(ctx, order)
}

// searchBackwards returns up to Query.Last matches from the end of each span, oldest first. It reads ever larger parts
// of a range until it has enough.
func (c *consumer) searchBackwards(ctx context.Context, spans []span) (map[int32][]mark, error) {
	want, found, part := c.query.Last, map[int32][]mark{}, map[int32][]mark{}
	c.visit = func(r *Record) error {
		if c.query.Filter.Matches(r) {
			marks := append(part[r.Partition], mark{r.Offset, r.Timestamp.UnixMilli()})
			part[r.Partition] = marks[max(0, len(marks)-want):]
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
				p.Remaining += earlier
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
		const overhead = 256
		held[r.Partition] = append(held[r.Partition], clone(r))
		if bytes += overhead + sizeOf(r); bytes > sortedBytes {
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
