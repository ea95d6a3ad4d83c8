package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/registrytopic"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/topicconfig"
)

// notes returns what an operator should know, although the cluster is healthy.
func (d Diagnosis) notes() (out []string) {
	if note := d.bootstrapNote(); note != "" {
		out = append(out, note)
	}
	if topics := d.topicsWithLowMinimum(); len(topics) > 0 {
		out = append(out, fmt.Sprintf("%s of %s %s", topicconfig.MinInsyncReplicas, phrase.SomeOf(topics),
			defaults.MajorityApplies))
	}
	if b := describePause(d.State.Balance()); b.Paused {
		out = append(out, fmt.Sprintf("Balancing is paused since %s: %s. vtopctl balance resume continues it",
			b.Since.Format(time.RFC3339), b.Why))
	}
	return slices.Concat(d.volatileNotes(), out, d.roomNotes(), d.slowDiskNotes(), queues.LetterNotes(d.State),
		d.registryNotes())
}

func (d Diagnosis) registryNotes() []string {
	t, exists := d.State.TopicByName(registrytopic.Name)
	if !exists {
		return nil
	}
	topic := DescribeTopic(d.State, t)
	return registrytopic.Warnings(registrytopic.Topic{Settings: t.Settings(), Replicas: topic.ReplicationFactor,
		Nodes: d.ActiveNodes(), CanProtect: feature.Enabled(feature.DeletionProtection, d.State.Cluster().Level)})
}

// topicsWithLowMinimum returns the topics whose min.insync.replicas is below their majority.
func (d Diagnosis) topicsWithLowMinimum() (names []string) {
	for t := range d.State.Topics() {
		r, ok := d.State.Range(vtop.Range{Topic: t.ID})
		if ok && (defaults.Layers{Topic: t.Config, Replicas: int(r.Factor)}).MinimumBelowMajority() {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}
