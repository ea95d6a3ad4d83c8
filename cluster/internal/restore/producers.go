package restore

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage/producers"
)

// anyProducers are limits that every stored producer state meets.
var anyProducers = producers.Limits{Max: 1 << 24, Expiry: limits.ProducerExpiry}

// checkProducers refuses topics whose producers clash with this cluster's transactional ids. st must be newer than the
// point. The result stays true, because the number and the epoch of an id only rise, and the producer ids that are
// allocated after BeginRestore are higher than all in the point.
func (s *Service) checkProducers(ctx context.Context, store objstore.Store, st *fsm.State, p *archive.Point,
	topics []*archive.Topic) error {
	owners := map[int64]*fsm.Transaction{}
	for t := range st.Transactions() {
		if t.Producer.ID < p.NextProducerID {
			owners[t.Producer.ID] = t
		}
	}
	if len(owners) == 0 {
		return nil
	}
	var ranges []vtop.Range
	stored := map[vtop.TopicID]*archive.Topic{}
	for _, t := range topics {
		stored[t.ID], ranges = t, append(ranges, rangesOf(t)...)
	}
	return parallel.Each(ctx, ranges, 4*downloads, func(ctx context.Context, id vtop.Range) error {
		t := stored[id.Topic]
		end, err := s.endOf(ctx, store, p.Cluster, id, &t.Ranges[id.Index])
		if err != nil {
			return classify(err)
		}
		for _, producer := range end.transactional() {
			switch owner := owners[producer.ID]; {
			case owner == nil:
			case p.Cluster != st.Cluster().ID:
				return refusef("%s/%d has transactions of producer %d, which in this cluster is the transactional id %q. %s",
					t.Name, id.Index, producer.ID, owner.ID, clashAdvice)
			case isAhead(producer, owner):
				return refusef("%s/%d has later transactions of producer %d than the transactional id %q has had in this "+
					"cluster, so the point is of a copy, or from before a rollback. %s", t.Name, id.Index, producer.ID,
					owner.ID, clashAdvice)
			}
		}
		return nil
	})
}

const clashAdvice = "Restore into a new cluster, and copy the records from there"

func rangesOf(t *archive.Topic) (ranges []vtop.Range) {
	for i := range t.Ranges {
		ranges = append(ranges, vtop.Range{Topic: t.ID, Index: int32(i)})
	}
	return ranges
}

// rangeEnd is what a range of a point knows of its producers.
type rangeEnd struct {
	table *producers.Table
	due   []fsm.DueMarker
}

func (s *Service) endOf(ctx context.Context, store objstore.Store, cluster vtop.ClusterID, id vtop.Range,
	r *archive.Range) (rangeEnd, error) {
	state, err := s.producersAtEnd(ctx, store, cluster, id, r)
	if err != nil {
		return rangeEnd{}, err
	}
	table, err := producers.Decode(anyProducers, state)
	if err != nil {
		return rangeEnd{}, fmt.Errorf("the last object of range %s: %w", id, err)
	}
	return rangeEnd{table, r.Due}, nil
}

// transactional returns the producers that have or will get a marker. One may be listed several times.
func (e rangeEnd) transactional() []producers.Info {
	all := slices.DeleteFunc(e.table.List(e.table.Len()), func(p producers.Info) bool { return !p.Marked && !p.Open })
	for _, due := range e.due {
		all = append(all, producers.Info{ID: due.ProducerID, Epoch: due.Epoch, LastSequence: -1, Marked: true,
			MarkerNumber: fsm.MarkerNumber(due.Number)})
	}
	return all
}

// isAhead reports whether the restored log would skip the next marker of a transactional id, or fence its batches. Only
// an epoch that has nothing but a marker fences them, because a leader ignores restored batches. Copies of a cluster
// share its id, so the point may be of one of them. The cluster's own history is never ahead.
func isAhead(p producers.Info, owner *fsm.Transaction) bool {
	next := owner.Number
	if owner.Open == nil {
		next++
	}
	skips := p.Marked && (p.MarkerNumber-fsm.MarkerNumber(next))&math.MaxInt32 < 1<<30 // as Table.HasMarker
	return skips || p.LastSequence < 0 && p.Epoch > owner.Producer.Epoch
}

// hasUndecided reports whether a transaction was open in the point, and so counts as aborted.
func (e rangeEnd) hasUndecided() bool {
	return slices.ContainsFunc(e.table.OpenSpans(), func(span producers.Info) bool {
		return !slices.ContainsFunc(e.due, func(due fsm.DueMarker) bool {
			return due.ProducerID == span.ID &&
				!e.table.HasMarker(batch.Marker{ProducerID: span.ID, Number: fsm.MarkerNumber(due.Number)})
		})
	})
}

func (s *Service) producersAtEnd(ctx context.Context, store objstore.Store, cluster vtop.ClusterID, id vtop.Range,
	r *archive.Range) ([]byte, error) {
	if seg := lastTiered(id, r); seg != nil {
		return s.producersAfter(ctx, store, cluster, seg)
	} else if len(r.Objects) == 0 {
		return nil, nil
	}
	last := r.Objects[len(r.Objects)-1]
	h, err := archive.ReadHeader(ctx, store, last.Key(cluster, id), last)
	if err != nil {
		return nil, err
	}
	return h.Manifest.Producers, nil
}
