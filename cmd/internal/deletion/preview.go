package deletion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/retention"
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
	// BacklogOf is that of adminapi.Topic. Expired records stay until these groups have read them.
	BacklogOf []string `json:"backlog_of,omitempty"`
	// LossUnknown and UnreadUnknown say why Loss and Unread are incomplete, if they are.
	LossUnknown   string `json:"loss_unknown,omitempty"`
	UnreadUnknown string `json:"unread_unknown,omitempty"`
	// FullDisks is set if full disks have stopped ranges of the topic, and the change has a limit that could free space.
	FullDisks *Space `json:"full_disks,omitempty"`
	// Refusal is why the node is expected to refuse the change.
	Refusal error `json:"-"`
	// Conflicts is true if the refusal is for settings that cannot be obeyed together. Don't send such a change, because
	// a node of an older release would accept it.
	Conflicts bool `json:"-"`
}

// Deletes reports whether the change deletes stored records, or may do so.
func (p *Preview) Deletes() bool { return p.Loss != Loss{} || p.LossUnknown != "" }

// FreesTooLittle reports whether the change leaves the disks as full as they are, or nearly so.
func (p *Preview) FreesTooLittle() bool { return p.FullDisks != nil && p.FullDisks.TooLittle }

// stepLimit limits each of the steps of Predict, so that a node that hangs delays the change only briefly.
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
	p.Refusal, p.BacklogOf = validate(topics[at], req), topics[at].BacklogOf
	if p.Refusal == nil {
		p.Refusal = conflictOf(ctx, node, topics[at], req)
		p.Conflicts = p.Refusal != nil
	}
	p.predict(ctx, node, newChange(topics[at], req), fullNodes(ctx, node))
	return p
}

// diskLookup returns the nodes whose disks are full.
type diskLookup func() map[string]bool

// fullNodes asks at most once, and only when the result is needed. If the node does not answer, no disk counts as full:
// the preview then announces no fewer records, but gives no advice about space.
func fullNodes(ctx context.Context, node *adminapi.Client) diskLookup {
	return sync.OnceValue(func() map[string]bool {
		ctx, cancel := context.WithTimeout(ctx, stepLimit)
		defer cancel()
		nodes, _ := adminapi.ListNodes.Call(ctx, node, adminapi.None{})
		full := map[string]bool{}
		for _, n := range nodes {
			if n.DiskState == "full" {
				full[n.Name] = true
			}
		}
		return full
	})
}

func lacksSpace(l *adminapi.LeaseDetail, fullNodes map[string]bool) bool {
	voters, full := 0, 0
	for _, rep := range l.Replicas {
		if rep.Role == "learner" {
			continue
		}
		if voters++; fullNodes[rep.Node] {
			full++
		}
	}
	return voters > 0 && retention.LacksSpace(fullNodes[l.Holder], voters, full)
}

func (p *Preview) predict(ctx context.Context, node *adminapi.Client, c change, full diskLookup) {
	if p.Causes, p.Compacted = c.causes(), c.before.Compact; len(p.Causes) == 0 {
		if c.seeksSpace && len(full()) > 0 {
			scratch := Preview{Topic: p.Topic} // the change deletes nothing, even if a range cannot be measured
			scratch.measure(ctx, node, c, full())
			p.FullDisks = scratch.FullDisks
		}
		return
	}
	if ends := p.measure(ctx, node, c, full()); len(ends) > 0 {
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
func (p *Preview) measure(ctx context.Context, node *adminapi.Client, c change, full map[string]bool) map[int32]int64 {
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
		logs[i] = logs[i].retained()
		if logs[i].lacksSpace = lacksSpace(l, full); errs[i] != nil {
			failed++
			p.LossUnknown = fmt.Sprintf("can't measure %d of %s; %s/%d: %v", failed, phrase.Counted(len(leases), "range"),
				l.Topic, l.Range, errs[i])
		} else if loss, end := c.estimate(logs[i], time.Now()); end > 0 {
			p.Expired.add(loss.Expired)
			p.Oversize.add(loss.Oversize)
			p.Compactable.add(loss.Compactable)
			ends[l.Range] = end
		}
	}
	if c.seeksSpace {
		p.FullDisks = c.space(logs, time.Now())
	}
	if p.FullDisks != nil { // without an answer, the advice only lacks a caveat
		open, _ := adminapi.ListTransactions.Call(ctx, node, adminapi.TransactionsRequest{Topic: p.Topic})
		p.FullDisks.OpenTransactions = len(open)
	}
	return ends
}

func readLog(ctx context.Context, node *adminapi.Client, l *adminapi.LeaseDetail) (log rangeLog, err error) {
	log = rangeLog{start: l.LogStart, since: l.Since, committed: l.HighWatermark}
	for _, g := range l.Gaps {
		log.gaps = append(log.gaps, gap.Gap{From: vtop.Offset(g.From), To: vtop.Offset(g.To)})
	}
	if l.HighWatermark == adminapi.Unknown {
		log.committed = math.MaxInt64
	}
	if n := len(l.Changes); n > 0 {
		log.since = l.Changes[n-1].At
	}
	log.segments, err = adminapi.ListSegments.Call(ctx, node,
		adminapi.SegmentsRequest{RangeRequest: adminapi.RangeRequest{Topic: l.Topic, Range: l.Range}})
	return log, err
}
