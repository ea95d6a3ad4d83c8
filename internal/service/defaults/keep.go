package defaults

import (
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

var (
	tieringKeys = []string{topicconfig.RemoteStorageEnable, topicconfig.RemoteDeleteOnDisable,
		topicconfig.RemoteCopyDisable, topicconfig.LocalRetentionMs, topicconfig.LocalRetentionBytes}
	lagKeys = []string{topicconfig.MinCompactionLagMs, topicconfig.MaxCompactionLagMs}
)

// ToKeep returns the old values that a topic needs as its own, because it comes back under other defaults. then are the
// settings that were in effect, and now those that it would have.
//
// It keeps a value if the new default would delete records sooner, or would end or break tiering. A default that keeps
// records longer applies, because the old one may be the accident that is being undone.
func ToKeep(then map[string]string, now Layers, hasStore bool) map[string]string {
	k := &keeper{then: then, Layers: now, kept: map[string]string{}}
	k.keepRetention()
	k.keepTiering(hasStore)
	return k.kept
}

// KeepForDeleted prepares a change of the defaults. Deleted topics that wait for their last backup are in no preview,
// and an undelete must find their records. So alter sets on each of them what ToKeep returns.
func KeepForDeleted(ctx context.Context, st *fsm.State, set map[string]string, unset []string,
	alter func(ctx context.Context, id vtop.TopicID, set map[string]string, unset []string) error) error {
	after := Changed(st.Defaults(), set, unset)
	for t := range st.HiddenTopics() {
		kept := ToKeep(t.Settings(), Layers{Topic: t.Config, Cluster: For(t.Name, after)}, true)
		if len(kept) == 0 {
			continue
		}
		if err := alter(ctx, t.ID, kept, nil); err != nil && !errors.Is(err, vtop.ErrUnknownRange) {
			return fmt.Errorf("keep the settings of %s: %w", t.Name, err)
		}
	}
	return nil
}

// BreaksTiering returns why tiering cannot work with new settings, unless it did not work before either.
func BreaksTiering(then, now map[string]string) error {
	if topicconfig.CheckTiering(then) != nil {
		return nil
	}
	return topicconfig.CheckTiering(now)
}

type keeper struct {
	Layers
	then, kept map[string]string
}

// now returns the settings in effect.
func (k *keeper) now() map[string]string {
	return Changed(Changed(k.Cluster, k.Topic, nil), k.kept, nil)
}

func (k *keeper) keepRetention() {
	then, now := topicconfig.Parse(k.then), topicconfig.Parse(k.now())
	k.keepIf(now.Delete && !then.Delete || now.Compact && !then.Compact, topicconfig.CleanupPolicy)
	policy := map[string]string{topicconfig.CleanupPolicy: valueOf(k.now(), topicconfig.CleanupPolicy)}
	then, now = topicconfig.Parse(Changed(k.then, policy, nil)), topicconfig.Parse(k.now())
	k.keepIf(Tighter(now.RetentionTime, then.RetentionTime), topicconfig.RetentionMs)
	k.keepIf(Tighter(now.RetentionBytes, then.RetentionBytes), topicconfig.RetentionBytes)
	k.keepIf(now.Compact && now.DeleteRetention < then.DeleteRetention, topicconfig.DeleteRetentionMs)
	k.keepIf(now.Compact && min(now.MinCompactionLag, now.MaxCompactionLag) < then.MinCompactionLag, lagKeys...)
}

// Tighter reports whether a limit is below another. A negative one is no limit.
func Tighter[N ~int64](limit, other N) bool { return limit >= 0 && (other < 0 || limit < other) }

func (k *keeper) keepTiering(hasStore bool) {
	then, now := topicconfig.ParseTiering(k.then), topicconfig.ParseTiering(k.now())
	ends := hasStore && then.Moves() && !now.Moves() && !topicconfig.Parse(k.now()).Compact
	k.keepIf(ends || now.Drop && !then.Drop || BreaksTiering(k.then, k.now()) != nil, tieringKeys...)
}

// keepIf keeps the old values of those settings that would inherit other ones.
func (k *keeper) keepIf(needed bool, names ...string) {
	for _, name := range names {
		old := valueOf(k.then, name)
		if _, set := k.Topic[name]; needed && !set && old != valueOf(k.Cluster, name) {
			k.kept[name] = old
		}
	}
}

func valueOf(settings map[string]string, name string) string {
	key, _ := topicconfig.Lookup(name)
	value, _ := Layers{Topic: settings}.Value(key)
	return value
}
