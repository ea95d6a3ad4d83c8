package restore

import (
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

// topicSettings are those of a restored topic. The planner reports them, and the Raft leader computes them again at the
// end, because the defaults may have changed.
type topicSettings struct {
	// then was in effect in the point. own is set on the restored topic, and inherited are the defaults for it.
	then, own, inherited map[string]string
	// kept is the part of own that was a default, and that the topic would otherwise lose.
	kept map[string]string
	// droppedMinimum says that min.insync.replicas was too high for the new replication factor.
	droppedMinimum bool
}

var (
	tieringKeys = []string{topicconfig.RemoteStorageEnable, topicconfig.RemoteDeleteOnDisable,
		topicconfig.RemoteCopyDisable, topicconfig.LocalRetentionMs, topicconfig.LocalRetentionBytes}
	lagKeys = []string{topicconfig.MinCompactionLagMs, topicconfig.MaxCompactionLagMs}
)

// target is what the settings of restored topics depend on, besides their point.
type target struct {
	plan     *fsm.RestorePlan
	defaults map[string]string
	hasStore bool
}

// settingsOf returns the settings that a topic of a point gets:
//
//  1. It keeps its own, and the operator's replace them.
//  2. It keeps an old default if the present one would delete records sooner. A present one that keeps them longer
//     applies, because the old one may be the accident that the restore undoes.
//  3. It keeps the old defaults of tiering if the present ones would end or break that.
//  4. It loses a min.insync.replicas that its replicas can never reach.
func (c target) settingsOf(p *archive.Point, t *archive.Topic, as fsm.RestoreTopic) *topicSettings {
	inherited := c.defaults
	if c.plan.Cluster {
		inherited = defaults.Changed(p.Defaults, inherited, nil)
	}
	s := &topicSettings{then: p.SettingsOf(t), own: defaults.Changed(t.Config, c.plan.Set, nil),
		inherited: defaults.For(as.Name, inherited), kept: map[string]string{}}
	s.keepRetention()
	s.keepTiering(c.hasStore)
	_, asked := c.plan.Set[topicconfig.MinInsyncReplicas]
	if !asked && topicconfig.Parse(s.own).MinInsyncReplicas > (defaults.Layers{Replicas: int(as.Factor)}).Majority() {
		delete(s.own, topicconfig.MinInsyncReplicas)
		s.droppedMinimum = true
	}
	return s
}

// now returns the settings in effect.
func (s *topicSettings) now() map[string]string { return defaults.Changed(s.inherited, s.own, nil) }

func (s *topicSettings) keepRetention() {
	then, now := topicconfig.Parse(s.then), topicconfig.Parse(s.now())
	s.keepIf(now.Delete && !then.Delete || now.Compact && !then.Compact, topicconfig.CleanupPolicy)
	policy := map[string]string{topicconfig.CleanupPolicy: valueOf(s.now(), topicconfig.CleanupPolicy)}
	then, now = topicconfig.Parse(defaults.Changed(s.then, policy, nil)), topicconfig.Parse(s.now())
	s.keepIf(tighter(now.RetentionTime, then.RetentionTime), topicconfig.RetentionMs)
	s.keepIf(tighter(now.RetentionBytes, then.RetentionBytes), topicconfig.RetentionBytes)
	s.keepIf(now.Compact && now.DeleteRetention < then.DeleteRetention, topicconfig.DeleteRetentionMs)
	s.keepIf(now.Compact && min(now.MinCompactionLag, now.MaxCompactionLag) < then.MinCompactionLag, lagKeys...)
}

// tighter reports whether a limit is below another. A negative one is no limit.
func tighter[N ~int64](limit, other N) bool { return limit >= 0 && (other < 0 || limit < other) }

func (s *topicSettings) keepTiering(hasStore bool) {
	then, now := topicconfig.ParseTiering(s.then), topicconfig.ParseTiering(s.now())
	ends := hasStore && then.Moves() && !now.Moves() && !topicconfig.Parse(s.now()).Compact
	s.keepIf(ends || now.Drop && !then.Drop || s.breaksTiering() != nil, tieringKeys...)
}

// breaksTiering returns why tiering cannot work, unless it did not work before either.
func (s *topicSettings) breaksTiering() error {
	if topicconfig.CheckTiering(s.then) != nil {
		return nil
	}
	return topicconfig.CheckTiering(s.now())
}

// keepIf sets those of some settings to their old values that would inherit other ones.
func (s *topicSettings) keepIf(needed bool, names ...string) {
	for _, name := range names {
		old := valueOf(s.then, name)
		if _, set := s.own[name]; needed && !set && old != valueOf(s.inherited, name) {
			s.own[name], s.kept[name] = old, old
		}
	}
}

func valueOf(settings map[string]string, name string) string {
	key, _ := topicconfig.Lookup(name)
	value, _ := defaults.Layers{Topic: settings}.Value(key)
	return value
}
