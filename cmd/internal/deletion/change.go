// Package deletion predicts which stored records a change of a topic's settings deletes. It only sends queries, so it
// changes nothing on a node of any release.
package deletion

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// change has the settings of a topic before and after a request.
//
// Settings such as min.cleanable.dirty.ratio don't count as deleting. They only decide when compaction removes records
// that it may remove already.
type change struct {
	before, after topicconfig.Config
	// dropsTier says that the change deletes all tiered records.
	dropsTier bool
	// tiering has the local limits after the request. canTier says that such limits have an effect.
	tiering           topicconfig.Tiering
	canTier, imported bool
	// seeksSpace says that the request sets a limit with which an operator may try to free a full disk.
	seeksSpace bool
}

func newChange(t adminapi.Topic, req adminapi.ConfigureTopicRequest) change {
	after := t
	after.Config = defaults.Changed(t.Config, req.Set, req.Delete)
	c := changeOf(t, after)
	c.seeksSpace = c.seeksSpace || slices.ContainsFunc(spaceSettings, func(name string) bool {
		value, set := req.Set[name]
		return set && !strings.HasPrefix(value, "-") // also if the topic has that value already
	})
	return c
}

var spaceSettings = []string{topicconfig.RetentionBytes, topicconfig.RetentionMs, topicconfig.LocalRetentionBytes,
	topicconfig.LocalRetentionMs, topicconfig.SegmentBytes, topicconfig.SegmentMs}

func changeOf(before, after adminapi.Topic) change {
	was, will := defaults.Changed(before.Defaults, before.Config, nil), defaults.Changed(after.Defaults, after.Config, nil)
	tiered, tiering := topicconfig.ParseTiering(was), topicconfig.ParseTiering(will)
	withLimit := defaults.Changed(will, map[string]string{topicconfig.LocalRetentionBytes: "0"}, nil)
	c := change{before: topicconfig.Parse(was), after: topicconfig.Parse(will), dropsTier: tiering.Drop && !tiered.Drop,
		tiering: tiering, canTier: topicconfig.ParseTiering(withLimit).Moves(), imported: before.SourceCluster != ""}
	c.seeksSpace = c.lowersTime() || c.lowersBytes() || lowered(tiered.LocalTime, tiering.LocalTime) ||
		lowered(tiered.LocalBytes, tiering.LocalBytes)
	if c.imported { // an imported topic deletes only what its source does
		c.after.RetentionTime, c.after.RetentionBytes, c.dropsTier = -1, -1, false
		c.after.Compact = c.after.Compact && c.before.Compact
	}
	return c
}

// lowered reports whether a limit becomes stricter. A negative limit means none.
func lowered[T int64 | time.Duration](before, after T) bool {
	return after >= 0 && (before < 0 || after < before)
}

func (c change) lowersTime() bool       { return lowered(c.before.RetentionTime, c.after.RetentionTime) }
func (c change) lowersBytes() bool      { return lowered(c.before.RetentionBytes, c.after.RetentionBytes) }
func (c change) startsCompaction() bool { return c.after.Compact && !c.before.Compact }

// exposesTail reports whether the open segment closes sooner, so that retention.bytes can delete it.
func (c change) exposesTail() bool {
	return c.after.RetentionBytes >= 0 && c.after.RollAge() < c.before.RollAge()
}

func (c change) lowersLag() bool {
	return c.after.Compact && lowered(c.before.MinCompactionLag, c.after.MinCompactionLag)
}

func (c change) lowersTombstoneTime() bool {
	return c.after.Compact && lowered(c.before.DeleteRetention, c.after.DeleteRetention)
}

// mayTighten reports whether a request could delete records of a topic whose settings are not known.
func mayTighten(req adminapi.ConfigureTopicRequest) bool {
	return slices.ContainsFunc([]string{topicconfig.CleanupPolicy, topicconfig.RetentionMs, topicconfig.RetentionBytes,
		topicconfig.MinCompactionLagMs, topicconfig.DeleteRetentionMs}, func(name string) bool {
		value, set := req.Set[name]
		return set && value != "-1" || slices.Contains(req.Delete, name)
	})
}

// validate returns the error for which a node of this release refuses the request.
func validate(t adminapi.Topic, req adminapi.ConfigureTopicRequest) error {
	for _, name := range req.Delete {
		if _, known := topicconfig.Lookup(name); !known {
			return topicconfig.Validate(map[string]string{name: ""}, 0)
		}
		if _, set := req.Set[name]; set {
			return fmt.Errorf("can't both set and delete %s: choose one", name)
		}
	}
	stored := maps.Clone(t.Config)
	maps.DeleteFunc(stored, func(name, _ string) bool { // a later release may have more settings
		_, known := topicconfig.Lookup(name)
		return !known
	})
	after := defaults.Changed(stored, req.Set, req.Delete)
	return topicconfig.Validate(after, defaults.ReplicasToCheck(stored, after, min(t.Replicas, t.ReplicationFactor)))
}

// defaultsLimit limits PredictDefaults. The loss of the topics that it has not reached by then is unknown.
const defaultsLimit = 30 * time.Second

// PredictDefaults is Predict for a change of cluster defaults. It returns the topics that lose records, or may do so,
// and those on full disks for which it frees too little.
func PredictDefaults(ctx context.Context, node *adminapi.Client, req adminapi.DefaultsRequest) ([]*Preview, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultsLimit)
	defer cancel()
	topics, err := adminapi.ListTopics.Call(ctx, node, adminapi.None{})
	previews, full := make([]*Preview, len(topics)), fullNodes(ctx, node)
	for i, t := range topics {
		after := t
		if t.Name != audit.Topic { // it has no defaults
			after.Defaults = defaults.Changed(t.Defaults, req.Set, req.Delete)
		}
		previews[i] = &Preview{Topic: t.Name, BacklogOf: t.BacklogOf}
		previews[i].predict(ctx, node, changeOf(t, after), full)
	}
	return slices.DeleteFunc(previews, func(p *Preview) bool { return !p.Deletes() && !p.FreesTooLittle() }), err
}
