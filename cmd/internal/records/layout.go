package records

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/parallel"
)

// layout is the metadata of a topic.
type layout struct {
	id [16]byte
	// leaders has the leader of each range, or -1, and down the replicas that are offline.
	leaders []int32
	down    map[int32][]int32
	// replicas is the smallest number of replicas of any range. A range has more while it is moved.
	replicas int
	// allowed has a bit for each kmsg.ACLOperation that the login may perform. It is negative if that is unknown.
	allowed int32
	// answer has the nodes of the cluster. It is set whenever a node has answered, also with an error.
	answer *kmsg.MetadataResponse
}

// layout asks any node. It believes that the topic does not exist only if no other node knows it, because a node can
// lag behind. Otherwise, the error can be retried.
func (s *session) layout(ctx context.Context) (layout, error) {
	l, err := s.layoutFrom(ctx, s)
	if !errors.Is(err, ErrNotFound) {
		return l, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	nodes := s.DiscoveredBrokers()
	if seeds := s.SeedBrokers(); len(seeds) > len(nodes) {
		nodes = seeds
	}
	answers := make([]error, len(nodes))
	parallel.ForPeers(len(nodes), func(i int) { _, answers[i] = s.layoutFrom(ctx, watched{nodes[i]}) })
	if slices.Contains(answers, nil) {
		return l, fmt.Errorf("only some nodes know topic %q: %w", s.topic, kerr.UnknownTopicOrPartition)
	}
	return l, err
}

func (s *session) layoutFrom(ctx context.Context, node kmsg.Requestor) (l layout, _ error) {
	req, topic := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	topic.Topic = &s.topic
	req.Topics, req.IncludeTopicAuthorizedOperations = append(req.Topics, topic), true
	resp, err := req.RequestWith(ctx, node)
	if l.answer = resp; err == nil && s.clusterID != "" && resp.ClusterID != nil && *resp.ClusterID != s.clusterID {
		return l, fmt.Errorf("%w than the admin port: %s instead of %s; check --endpoint and --bootstrap",
			ErrOtherCluster, *resp.ClusterID, s.clusterID)
	}
	if err == nil && len(resp.Topics) != 1 {
		err = kerr.LeaderNotAvailable
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return l, fmt.Errorf("topic %q %w", s.topic, ErrNotFound)
	}
	if err != nil {
		return l, explain(err, fmt.Sprintf("use topic %q", s.topic))
	}
	t := resp.Topics[0]
	l = layout{id: t.TopicID, leaders: make([]int32, len(t.Partitions)), allowed: t.AuthorizedOperations,
		down: map[int32][]int32{}, replicas: math.MaxInt16, answer: resp}
	for _, p := range t.Partitions {
		if l.has(p.Partition) {
			l.leaders[p.Partition] = p.Leader
		}
		if l.replicas = min(l.replicas, len(p.Replicas)); len(p.OfflineReplicas) > 0 {
			l.down[p.Partition] = p.OfflineReplicas
		}
	}
	return l, nil
}

func (l layout) has(index int32) bool { return index >= 0 && int(index) < len(l.leaders) }

// refuses reports whether the login is known to lack the right to an operation.
func (l layout) refuses(op kmsg.ACLOperation) bool { return l.allowed >= 0 && l.allowed&(1<<op) == 0 }

func (s *session) checkRange(l layout, index int32) error {
	if index != AnyRange && !l.has(index) {
		return fmt.Errorf("range %s/%d %w: the topic has the ranges 0 to %d", s.topic, index, ErrNotFound,
			len(l.leaders)-1)
	}
	return nil
}

// leader returns -1 if the range has none.
func (l layout) leader(index int32) int32 {
	if !l.has(index) {
		return -1
	}
	return l.leaders[index]
}

// tracker keeps the layout of a topic up to date during a read or a write.
type tracker struct {
	*session
	layout   layout
	job      string // "read" or "write"
	layoutAt time.Time
	stale    bool // a leader may have changed since layoutAt
}

func (s *session) track(l layout, job string) tracker {
	return tracker{session: s, layout: l, job: job, layoutAt: time.Now()}
}

// refresh reads the layout again if it is stale, or older than maxAge.
func (t *tracker) refresh(ctx context.Context, maxAge time.Duration) error {
	if age := time.Since(t.layoutAt); !(t.stale && age > retryPause) && age <= maxAge {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*dialTime)
	defer cancel()
	l, err := t.session.layout(ctx)
	t.layoutAt = time.Now()
	switch {
	case errors.Is(err, ErrNotFound), err == nil && l.id != t.layout.id:
		return fmt.Errorf("topic %q %w during the %s", t.topic, ErrDeleted, t.job)
	case err == nil && len(l.leaders) >= len(t.layout.leaders):
		t.layout, t.stale = l, false
	case final(err):
		return err
	}
	return nil
}
