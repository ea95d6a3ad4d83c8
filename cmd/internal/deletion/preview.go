package deletion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Preview says what a change of settings deletes.
type Preview struct {
	Topic string `json:"topic"`
	// Causes explains each limit that becomes stricter.
	Causes []string `json:"causes,omitempty"`
	Loss
	// With Compacted or Gaps, as in adminapi.Usage, the numbers of records are only upper limits.
	Compacted bool `json:"compacted"`
	Gaps      bool `json:"gaps,omitempty"`
	// Unread has the number of affected offsets that each group has not read.
	Unread map[string]int64 `json:"unread_by_group,omitempty"`
	// LossUnknown and UnreadUnknown say why Loss and Unread are incomplete, if they are.
	LossUnknown   string `json:"loss_unknown,omitempty"`
	UnreadUnknown string `json:"unread_unknown,omitempty"`
	// Refusal is why the node is expected to refuse the change.
	Refusal error `json:"-"`
}

// Deletes reports whether the change deletes stored records, or may do so.
func (p *Preview) Deletes() bool { return p.Loss != Loss{} || p.LossUnknown != "" }

// stepLimit limits each of the three steps of Predict, so that a node that hangs delays the change only briefly.
const stepLimit = 5 * time.Second

// replicaWait is how long measure waits for the leaders of a new topic to create their replicas.
const replicaWait = time.Second

// Predict never fails: the result names what could not be found out.
func Predict(ctx context.Context, node *adminapi.Client, req adminapi.ConfigureTopicRequest) *Preview {
	p := &Preview{Topic: req.Topic}
	limited, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	topics, err := adminapi.ListTopics.Call(limited, node, adminapi.None{}) // unlike GetTopic, it waits for no other node
	at := slices.IndexFunc(topics, func(t adminapi.Topic) bool { return t.Name == req.Topic })
	if at < 0 {
		if p.Refusal = validate(adminapi.Topic{}, req); err == nil {
			p.Refusal = adminapi.Errorf(adminapi.CodeNotFound, "topic %q not found", req.Topic)
		}
		if mayTighten(req) {
			p.LossUnknown = fmt.Sprintf("can't read the present settings: %v", cmp.Or(err, p.Refusal))
		}
		return p
	}
	p.Refusal = validate(topics[at], req)
	p.predict(ctx, node, newChange(topics[at], req))
	return p
}

func (p *Preview) predict(ctx context.Context, node *adminapi.Client, c change) {
	if p.Causes, p.Compacted = c.causes(), c.before.Compact; len(p.Causes) == 0 {
		return
	}
	if ends := p.measure(ctx, node, c); len(ends) > 0 {
		var gaps sync.WaitGroup
		defer gaps.Wait()
		gaps.Go(func() { p.Gaps = hasGaps(ctx, node, p.Topic) })
		p.countUnread(ctx, node, ends)
	}
}

// hasGaps is true if the node does not answer. One of release 0.4 reports no gaps.
func hasGaps(ctx context.Context, node *adminapi.Client, topic string) bool {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	t, err := adminapi.GetTopic.Call(ctx, node, adminapi.TopicRequest{Topic: topic})
	return err != nil || t.Usage != nil && t.Usage.Gaps
}

// measure adds up the loss of all ranges. For each affected range, it returns the offset at which the loss ends.
func (p *Preview) measure(ctx context.Context, node *adminapi.Client, c change) map[int32]int64 {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	leases, err := adminapi.GetTopicLeases.Call(ctx, node, adminapi.TopicRequest{Topic: p.Topic})
	if err != nil {
		p.LossUnknown = fmt.Sprintf("can't list the ranges: %v", err)
		return nil
	}
	logs, errs := make([]rangeLog, len(leases)), make([]error, len(leases))
	giveUp := time.Now().Add(replicaWait)
	parallel.ForPeers(len(leases), func(i int) {
		for {
			logs[i], errs[i] = readLog(ctx, node, leases[i])
			refusal, ok := errors.AsType[*adminapi.Error](errs[i])
			if !ok || refusal.Code != adminapi.CodeNotFound || time.Now().After(giveUp) {
				return
			}
			time.Sleep(replicaWait / 20)
		}
	})
	ends, failed := map[int32]int64{}, 0
	for i, l := range leases {
		if errs[i] != nil {
			failed++
			p.LossUnknown = fmt.Sprintf("can't measure %d of %d ranges; %s/%d: %v", failed, len(leases), l.Topic, l.Range,
				errs[i])
		} else if loss, end := c.estimate(logs[i], time.Now()); end > 0 {
			p.Expired.add(loss.Expired)
			p.Oversize.add(loss.Oversize)
			p.Compactable.add(loss.Compactable)
			ends[l.Range] = end
		}
	}
	return ends
}

func readLog(ctx context.Context, node *adminapi.Client, l *adminapi.LeaseDetail) (log rangeLog, err error) {
	log = rangeLog{start: l.LogStart, since: l.Since}
	if n := len(l.Changes); n > 0 {
		log.since = l.Changes[n-1].At
	}
	log.segments, err = adminapi.ListSegments.Call(ctx, node,
		adminapi.SegmentsRequest{RangeRequest: adminapi.RangeRequest{Topic: l.Topic, Range: l.Range}})
	return log, err
}
