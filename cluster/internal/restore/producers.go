package restore

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/limits"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/internal/parallel"
	"github.com/vtop-log/vtop/storage/producers"
)

// anyProducers are limits that every stored producer state meets.
var anyProducers = producers.Limits{Max: 1 << 24, Expiry: limits.ProducerExpiry}

// checkProducers refuses the topics of another cluster that know the producer id of one of this cluster's transactional
// ids. A log would take the other producer's markers for that id's, and skip the real ones. Ids that are allocated
// after BeginRestore are higher than all in the point.
func (s *Service) checkProducers(ctx context.Context, store objstore.Store, st *fsm.State, p *archive.Point,
	topics []*archive.Topic) error {
	owners := map[int64]string{}
	for t := range st.Transactions() {
		if t.Producer.ID < p.NextProducerID && p.Cluster != st.Cluster().ID {
			owners[t.Producer.ID] = t.ID
		}
	}
	if len(owners) == 0 {
		return nil
	}
	var ranges []vtop.Range
	stored := map[vtop.TopicID]*archive.Topic{}
	for _, t := range topics {
		stored[t.ID] = t
		for i := range t.Ranges {
			ranges = append(ranges, vtop.Range{Topic: t.ID, Index: int32(i)})
		}
	}
	return parallel.Each(ctx, ranges, 4*downloads, func(ctx context.Context, id vtop.Range) error {
		t := stored[id.Topic]
		ids, err := s.transactionalProducers(ctx, store, p.Cluster, id, &t.Ranges[id.Index])
		for _, producer := range ids {
			if owner, taken := owners[producer]; taken {
				return refusef("%s/%d has transactions of producer %d, which in this cluster is the transactional id %q. "+
					"Restore into a new cluster, and copy the records from there", t.Name, id.Index, producer, owner)
			}
		}
		return classify(err)
	})
}

// transactionalProducers returns the producers of a range that have or will get a marker.
func (s *Service) transactionalProducers(ctx context.Context, store objstore.Store, cluster vtop.ClusterID,
	id vtop.Range, r *archive.Range) (ids []int64, _ error) {
	for _, due := range r.Due {
		ids = append(ids, due.ProducerID)
	}
	state, err := s.producersAtEnd(ctx, store, cluster, id, r)
	if err != nil {
		return nil, err
	}
	table, err := producers.Decode(anyProducers, state)
	if err != nil {
		return nil, fmt.Errorf("the last object of range %s: %w", id, err)
	}
	for _, p := range table.List(table.Len()) {
		if p.Marked || p.Open {
			ids = append(ids, p.ID)
		}
	}
	return ids, nil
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
