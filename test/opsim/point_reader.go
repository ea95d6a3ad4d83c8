package opsim

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/internal/backupcheck"
)

// contents has what a restore of a point would bring, by topic id.
type contents map[vtop.TopicID]storedTopic

type storedTopic struct {
	name string
	view
}

// readPoint reads all topics of a point from its store alone.
func readPoint(from objstore.Store, key archive.PointKey) (contents, error) {
	p, err := archive.ReadPoint(context.Background(), from, key)
	if err != nil {
		return nil, err
	}
	all := contents{}
	for _, t := range p.Contents {
		v, r := view{offsets: map[string]vtop.Offset{}}, t.Ranges[0]
		for _, o := range r.Offsets {
			v.offsets[o.Group] = o.Offset
		}
		for _, part := range splitAtGaps(r) {
			log, err := backupcheck.Read(context.Background(), from, p, vtop.Range{Topic: t.ID}, &part)
			if err == nil {
				err = v.add(log, part.Start())
			}
			if err != nil {
				return nil, fmt.Errorf("topic %s: %w", t.Name, err)
			}
		}
		all[t.ID] = storedTopic{t.Name, v}
	}
	return all, nil
}

// splitAtGaps splits a range where a recovery has left a gap in or after its tier. No transaction spans a gap.
func splitAtGaps(r archive.Range) (parts []archive.Range) {
	tier, first := r.Tier, 0
	for i, seg := range tier {
		next := r.LogStart
		if i+1 < len(tier) {
			next = tier[i+1].Base
		}
		if seg.End < next {
			parts = append(parts, archive.Range{Epochs: r.Epochs, TierStart: r.TierStart, Tier: tier[first : i+1]})
			first = i + 1
		}
	}
	r.Tier = tier[first:]
	return append(parts, r)
}

// add appends the records of a log from an offset on.
func (v *view) add(log *backupcheck.Log, from vtop.Offset) error {
	for b, err := range batch.All(log.Batches) {
		if err == nil {
			v.uncommitted, err = deliver(v.uncommitted, b, from)
		}
		if err != nil {
			return err
		}
	}
	return log.Committed(func(r batch.Record) { v.committed = append(v.committed, deliveryOf(r)) })
}
