package diagnosis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func DescribeTopic(state *fsm.State, t *fsm.Topic) adminapi.Topic {
	out := adminapi.Topic{Name: t.Name, ID: t.ID.String(), Ranges: int(t.Ranges), Config: map[string]string{}}
	maps.Copy(out.Config, t.Config)
	out.Defaults = state.DefaultsOf(t.Name)
	if t.Source != nil {
		out.SourceCluster, out.Import = t.Source.Cluster, t.ImportName()
	}
	out.BacklogOf = imports.BacklogGroups(state, t.ID)
	if r, ok := state.Range(vtop.Range{Topic: t.ID}); ok {
		out.Replicas, out.ReplicationFactor = len(r.Voters()), int(r.Factor)
	}
	return out
}

func (d Diagnosis) GetTopic(_ context.Context, req adminapi.TopicRequest) (*adminapi.TopicDetail, error) {
	t, err := lookup.TopicNamed(d.State, req.Topic)
	if err != nil {
		return nil, err
	}
	topic := DescribeTopic(d.State, t)
	layers := defaults.Layers{Topic: t.Config, Cluster: topic.Defaults,
		Replicas: min(topic.Replicas, topic.ReplicationFactor)}
	var senders []string
	for group, name := range queues.LetterSenders(d.State) {
		if name == t.Name {
			senders = append(senders, group)
		}
	}
	return &adminapi.TopicDetail{Topic: topic, Leases: d.leasesOf(t), Changing: d.Changing(t), DeadLettersOf: senders,
		Compaction: describeCompaction(d.State, t, time.Now()), Settings: DescribeSettings(layers)}, nil
}

// DescribeSettings returns every value in effect, with its source.
func DescribeSettings(layers defaults.Layers) []adminapi.Setting {
	return lookup.Convert(layers.Keys(), func(key topicconfig.Key) adminapi.Setting {
		value, source := layers.Value(key)
		return adminapi.Setting{Name: key.Name, BrokerName: defaults.BrokerName(key.Name), Value: value,
			Source: string(source)}
	})
}

// describeCompaction runs the same planner as the leaders of a topic's ranges. It returns nil unless the topic is
// compacted.
func describeCompaction(state *fsm.State, t *fsm.Topic, now time.Time) (out []adminapi.Compaction) {
	cfg := topicconfig.Parse(t.Settings())
	if !cfg.Compact {
		return nil
	}
	for rg := range state.RangesOfTopic(t.ID) {
		plan := compaction.LogOf(state, rg, cfg).Plan(now.UnixMilli())
		c := adminapi.Compaction{Range: state.RangeName(rg.ID), CompactedTo: int64(rg.Compaction.Progress.Clean),
			CompactedBytes: plan.CleanBytes, DirtyBytes: plan.DirtyBytes, SavedBytes: max(rg.Compaction.SavedBytes, 0),
			Due: plan.Due, Reason: plan.Reason}
		if plan.Reason != "" {
			c.NextPass = new(time.UnixMilli(plan.At).UTC())
		}
		out = append(out, c)
	}
	return out
}

// Changing lists the ranges of a topic whose replicas differ from their target.
func (d Diagnosis) Changing(t *fsm.Topic) []adminapi.ChangingRange {
	out := []adminapi.ChangingRange{}
	stuck := d.Heal().Stuck
	for r := range d.State.RangesOfTopic(t.ID) {
		var have []vtop.NodeName
		for _, rep := range r.Replicas {
			if rep.CanVote() {
				have = append(have, rep.Node)
			}
		}
		if len(r.Target) == int(r.Factor) && len(r.Replicas) == len(r.Target) && lookup.SameNodes(have, r.Target) {
			continue
		}
		out = append(out, adminapi.ChangingRange{
			Range: d.State.RangeName(r.ID), ReplicationFactor: int(r.Factor),
			Replicas: lookup.NodeNames(have), Target: lookup.NodeNames(r.Target), Reason: d.whyChanging(r, stuck),
		})
	}
	return out
}

// whyChanging says how far the replicas of a range are from its target, or why nothing happens.
func (d Diagnosis) whyChanging(r *fsm.Range, stuck []adminapi.Reason) string {
	for j := range d.State.ActiveRepairs(r.ID) {
		return survey.RepairReason(j)
	}
	name := d.State.RangeName(r.ID)
	if i := slices.IndexFunc(stuck, func(s adminapi.Reason) bool { return s.Subject == name }); i >= 0 {
		return stuck[i].Message
	}
	if nodes := d.ActiveNodes(); nodes < int(r.Factor) {
		return fmt.Sprintf("the cluster has %s", phrase.Counted(nodes, "node"))
	}
	if h := d.State.Heal(); h.Paused && len(r.Target) < int(r.Factor) {
		return fmt.Sprintf("healing is paused: %s", h.Why)
	}
	for _, node := range r.Target {
		if len(r.Target) == int(r.Factor) && !d.Alive(node) {
			return fmt.Sprintf("%s is in the target but is not alive", node)
		}
	}
	lacksVoter := func(node vtop.NodeName) bool { _, ok := r.VoterOn(node); return !ok }
	if len(r.Target) == int(r.Factor) && !slices.ContainsFunc(r.Target, lacksVoter) {
		return `a replica goes once those that stay have verified their records; "vtopctl status" names any damage`
	}
	return "waiting for other repairs to finish"
}
