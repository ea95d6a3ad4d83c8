package records

import (
	"context"
	"slices"
)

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
