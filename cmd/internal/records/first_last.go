package records

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop"
)

// writeLast writes the newest Query.Last matching records, and moves each span past them. Offsets can't be subtracted
// to find them, because of the filter and of compaction.
func (c *consumer) writeLast(ctx context.Context, spans []span) error {
	found, err := c.searchBackwards(ctx, spans)
	if err != nil {
		return err
	}
	var all []mark
	for _, marks := range found {
		for i := 1; i < len(marks); i++ {
			marks[i].time = max(marks[i].time, marks[i-1].time)
		}
		all = append(all, marks...)
		if len(all) > 2*c.query.Last {
			all = newest(all, c.query.Last)
		}
	}
	all = newest(all, c.query.Last)
	c.reportPage(spans, all)
	err = c.writeMarks(ctx, spans, all)
	for i := range spans {
		spans[i].next = spans[i].stable
	}
	return err
}

// newest sorts the marks, and keeps the last n.
func newest(marks []mark, n int) []mark {
	slices.SortFunc(marks, compareMarks)
	return slices.Delete(marks, 0, max(0, len(marks)-n))
}

// searchBackwards returns up to Query.Last matches from the end of each span, oldest first. It reads ever larger parts
// of a range until it has enough.
func (c *consumer) searchBackwards(ctx context.Context, spans []span) (map[int32][]mark, error) {
	want, found, part := c.query.Last, map[int32][]mark{}, map[int32][]mark{}
	marker := marker{consumer: c}
	c.visit = func(r *Record) error {
		ok, err := c.selects(r)
		if ok {
			marks := append(part[r.Partition], marker.mark(r))
			part[r.Partition] = marks[max(0, len(marks)-want):]
		}
		return err
	}
	defer func() { c.visit = c.write }()
	unread := slices.Clone(spans)
	for size := int64(want); ; size *= 4 {
		clear(c.cursors)
		var earlier int64
		for i := range unread {
			sp := unread[i]
			if sp.stop = min(sp.stop, sp.stable); len(found[sp.index]) < want && sp.stop > sp.start {
				sp.next = max(sp.start, int64(sp.gaps.Back(vtop.Offset(sp.stop), size)))
				unread[i].stop, earlier = sp.next, earlier+sp.count(sp.start, sp.next)
				c.add(sp)
			}
		}
		if len(c.cursors) == 0 {
			return found, nil
		}
		if err := c.search(ctx, &marker, want, earlier); err != nil {
			return nil, err
		}
		for index, marks := range part {
			marks = append(marks, found[index]...)
			found[index] = marks[max(0, len(marks)-want):]
		}
		clear(part)
	}
}

// writeFirst writes the earliest Query.First matching records of the spans. It reads a range until a match is too late.
func (c *consumer) writeFirst(ctx context.Context, spans []span) error {
	want, marker, latest := c.query.First, marker{consumer: c}, map[int32]int64{}
	var marks []mark
	c.visit = func(r *Record) error {
		if ok, err := c.selects(r); !ok {
			return err
		}
		m := marker.mark(r)
		m.time = max(m.time, latest[m.index])
		latest[m.index] = m.time
		if at, _ := slices.BinarySearchFunc(marks, m, compareMarks); at < want {
			marks = slices.Insert(marks[:min(len(marks), want-1)], at, m)
		} else {
			c.cursors[m.index].stop = r.Offset + 1
		}
		return nil
	}
	c.add(spans...)
	err := c.search(ctx, &marker, want, 0)
	if c.visit = c.write; err != nil {
		return err
	}
	c.reportPage(spans, marks)
	return c.writeMarks(ctx, spans, marks)
}
