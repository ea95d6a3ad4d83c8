package opsim

import (
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// checkTopic compares what consumers get from a live topic with the model.
func (n *node) checkTopic(t *topic) error {
	var got view
	err := await("read", func() (err error) {
		got, err = n.read(t.rangeID())
		return err
	})
	if err == nil {
		err = got.compare(t.view())
	}
	if err != nil {
		return fmt.Errorf("topic %s: %w", t.name, err)
	}
	return nil
}

func (n *node) read(r vtop.Range) (v view, err error) {
	if v.uncommitted, err = n.consume(r, false); err != nil {
		return v, err
	}
	if v.committed, err = n.consume(r, true); err != nil {
		return v, err
	}
	v.offsets, err = n.fetchOffsets(r)
	return v, err
}

func (n *node) fetchOffsets(r vtop.Range) (map[string]vtop.Offset, error) {
	coordinator, err := n.Groups()
	if err != nil {
		return nil, err
	}
	offsets := map[string]vtop.Offset{}
	for _, group := range append([]string{plainGroup}, transactionalIDs...) {
		st, err := coordinator.Read().Offsets(context.Background(), group, nil, -1)
		if err != nil {
			return nil, err
		}
		if o, ok := st.Offset(group, r); ok {
			offsets[group] = o.Offset
		}
	}
	return offsets, nil
}

// consume returns all records of a range at one isolation level.
func (n *node) consume(r vtop.Range, committed bool) (got []delivery, _ error) {
	err := n.scan(r, committed, func(b batch.Batch) (err error) {
		got, err = deliver(got, b, 0)
		return err
	})
	return got, err
}

// markers returns the offset of each transactional record's marker, by the offset of the record.
func (n *node) markers(r vtop.Range) (map[vtop.Offset]vtop.Offset, error) {
	markers, open := map[vtop.Offset]vtop.Offset{}, map[int64][]vtop.Offset{}
	err := n.scan(r, false, func(b batch.Batch) error {
		if id := b.ProducerID(); b.IsControl() {
			for _, offset := range open[id] {
				markers[offset] = b.BaseOffset()
			}
			delete(open, id)
		} else if b.IsTransactional() {
			open[id] = append(open[id], b.BaseOffset())
		}
		return nil
	})
	return markers, err
}

// scan fetches a range from its start, and calls found for each batch that a consumer does not drop.
func (n *node) scan(r vtop.Range, committed bool, found func(batch.Batch) error) error {
	spec := vtop.FetchSpec{MaxBytes: 1 << 20, AtLeastOne: true, ClientEpoch: vtop.AnyEpoch, LastFetchedEpoch: -1,
		Committed: committed, Wait: true}
	for {
		res, err := n.Engine().Fetch(r, spec, nil)
		if errors.Is(err, vtop.ErrOffsetOutOfRange) && spec.Offset < res.LogStart {
			spec.Offset = res.LogStart
			continue
		} else if err != nil {
			return err
		}
		end := res.HighWatermark
		if committed {
			end = res.LastStable()
		}
		if end >= 0 && spec.Offset >= end {
			return nil
		}
		if len(res.Dst) == 0 {
			return fmt.Errorf("got nothing at offset %d, but the end is %d", spec.Offset, end)
		}
		if spec.Offset, err = dropAborted(res, found); err != nil {
			return err
		}
	}
}

// dropAborted filters a response as Kafka's consumer does: it drops a producer's transactional batches from the first
// offset of an aborted span to the next abort marker. It returns the offset of the next fetch.
func dropAborted(res vtop.FetchResult, found func(batch.Batch) error) (next vtop.Offset, _ error) {
	spans, dropping := res.Aborted, map[int64]bool{}
	for b, err := range batch.All(res.Dst) {
		if err != nil {
			return 0, err
		}
		for ; len(spans) > 0 && spans[0].First <= b.LastOffset(); spans = spans[1:] {
			dropping[spans[0].ProducerID] = true
		}
		if b.IsControl() && !b.Marker().Commit {
			delete(dropping, b.ProducerID())
		}
		if next = b.LastOffset() + 1; b.IsTransactional() && dropping[b.ProducerID()] {
			continue
		}
		if err := found(b); err != nil {
			return 0, err
		}
	}
	return next, nil
}
