package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

const (
	// soon is the time after a restore within which the operator hardly expects retention to delete records.
	soon = time.Hour
	// lastLevelWithoutRules is the highest level of the builds that don't apply target.settingsOf as the Raft leader.
	lastLevelWithoutRules = 9
)

// planTopicSettings checks the settings that the topics get, and says where they differ from the point's.
func (p *planner) planTopicSettings(cmd *fsm.BeginRestore) error {
	here, stored := p.target(&cmd.RestorePlan, p.st), p.point.TopicsByID()
	var kept []map[string]string
	keeping := map[string][]string{}
	var lowered, expiring, closed []string
	for _, as := range slices.SortedFunc(slices.Values(cmd.Topics), byName) {
		t := stored[as.From]
		s := here.settingsOf(p.point, t, as)
		if err := p.checkSettings(t, as, s); err != nil {
			return err
		}
		if kept = append(kept, s.kept); len(s.kept) > 0 {
			keeping[defaultsText(s.kept)] = append(keeping[defaultsText(s.kept)], as.Name)
		}
		if s.droppedMinimum {
			lowered = append(lowered, as.Name)
		}
		if t.Source != nil {
			closed = append(closed, as.Name)
		} else if expiresSoon(t, topicconfig.Parse(s.now()), p.point.At, cmd.JoinSlices) {
			expiring = append(expiring, as.Name)
		}
	}
	for _, values := range slices.Sorted(maps.Keys(keeping)) {
		p.notef("%s %s %s as before, instead of this cluster's defaults; --config overrides that",
			phrase.SomeOf(keeping[values]), phrase.Plural(len(keeping[values]), "gets", "get"), values)
	}
	if len(closed) > 0 {
		p.notef("imported topics stay closed to producers: %s. vtopctl import start continues those that keep their names",
			phrase.SomeOf(closed))
	}
	if len(expiring) > 0 {
		p.notef("retention deletes records of %s within an hour of the restore. To keep them, restore with --config "+
			"retention.ms=-1 --config retention.bytes=-1", phrase.SomeOf(expiring))
	}
	if old := olderNode(p.st); old != nil {
		return keepForAll(cmd, kept, old)
	}
	if len(lowered) > 0 {
		p.notef("%s of %s is removed, because it exceeds the majority of the replicas", topicconfig.MinInsyncReplicas,
			phrase.SomeOf(lowered))
	}
	return nil
}

func byName(a, b fsm.RestoreTopic) int { return cmp.Compare(a.Name, b.Name) }

func (s *Service) target(plan *fsm.RestorePlan, st *fsm.State) target {
	return target{plan: plan, defaults: st.Defaults(), hasStore: s.Store != nil}
}

// whyNoTiering says why this node cannot tier, or returns nil.
func (s *Service) whyNoTiering() error {
	if s.Store == nil {
		return fmt.Errorf("node %s has no store: start every vtopd with --store", s.Self)
	}
	return nil
}

// checkSettings refuses a --config that does not fit a topic.
func (p *planner) checkSettings(t *archive.Topic, as fsm.RestoreTopic, s *topicSettings) error {
	if err := topicconfig.Validate(s.own, int(as.Factor)); err != nil && topicconfig.Validate(t.Config, 0) == nil {
		return refusef("%s would have an %w. Change that with --config", as.Name, err)
	}
	tiered := slices.ContainsFunc(t.Ranges, func(r archive.Range) bool { return len(r.Tier) > 0 })
	if err := checkTierSettings(s.then, s.now()); err != nil && tiered {
		return refusef("%s has tiered records, but %w: change that with --config", t.Name, err)
	}
	stored := defaults.Changed(t.Config, s.kept, nil)
	if err := defaults.CheckChange(s.inherited, stored, s.own, p.whyNoTiering()); err != nil {
		return refusef("--config would give %s an %w", as.Name, err)
	}
	if err := defaults.BreaksTiering(s.then, s.now()); err != nil {
		p.notef("tiering of %s cannot work: %v", as.Name, err)
	}
	return nil
}

// expiresSoon reports whether retention deletes a segment soon after the restore of a point, whose time is at.
func expiresSoon(t *archive.Topic, limit topicconfig.Config, at int64, join bool) bool {
	return slices.ContainsFunc(t.Ranges, func(r archive.Range) bool {
		r.Objects = objectsOf(segmentsOf(r.Objects, join))
		segments := slices.Collect(r.Segments())
		if len(segments) == 0 {
			return false
		}
		var rest int64
		for _, o := range segments[1:] {
			rest += o.Bytes
		}
		age := time.Duration(at-segments[0].SealedAt) * time.Millisecond
		return defaults.Tighter(limit.RetentionTime, max(age, 0)+soon) || defaults.Tighter(limit.RetentionBytes, rest+1)
	})
}

// olderNode returns a node that would give the topics only the settings in the command, or nil.
func olderNode(st *fsm.State) *fsm.Node {
	for n := range st.Nodes() {
		if n.State != fsm.NodeGone && n.MaxLevel <= lastLevelWithoutRules {
			return n
		}
	}
	return nil
}

// keepForAll puts the old defaults that each topic keeps into the command, which has one list for all topics.
func keepForAll(cmd *fsm.BeginRestore, kept []map[string]string, old *fsm.Node) error {
	for _, values := range kept {
		if !maps.Equal(values, kept[0]) {
			return refusef("only some topics need their old defaults to keep their records, which the version of node %s "+
				"cannot do: upgrade it, or restore one --topic at a time", old.Name)
		}
		cmd.Set = defaults.Changed(cmd.Set, values, nil)
	}
	return nil
}
