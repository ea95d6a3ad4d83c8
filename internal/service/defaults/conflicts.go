package defaults

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// Some values are valid alone, but cannot all be obeyed together. These conflicts are those of Kafka's LogConfig, and
// apply to the settings in effect. Only a request that introduces one is refused. The state machine does not know
// them, so restores, undeletes and old entries keep their settings.

const enable = topicconfig.RemoteStorageEnable

// conflict is one combination that is refused.
type conflict struct {
	// keys are the settings that a request may not change while the conflict remains.
	keys []string
	// find returns nil if the settings in effect don't have the conflict.
	find func(settings map[string]string) error
	// yield returns values of this cluster's own settings that end the conflict. It may be nil.
	yield func(settings map[string]string) map[string]string
}

// limit names the settings for one unit of retention.
type limit struct{ total, local, copyLag string }

var (
	timeLimit = limit{topicconfig.RetentionMs, topicconfig.LocalRetentionMs, "remote.copy.lag.ms"}
	sizeLimit = limit{topicconfig.RetentionBytes, topicconfig.LocalRetentionBytes, "remote.copy.lag.bytes"}
)

// conflicts returns all conflicts. off says why the cluster cannot tier, or is nil.
func conflicts(off error) []conflict {
	return []conflict{
		{keys: lagKeys, find: func(s map[string]string) error { return topicconfig.Validate(only(s, lagKeys...), 0) }},
		{keys: []string{enable}, find: func(s map[string]string) error {
			if off == nil || !isTiered(s) {
				return nil
			}
			return fmt.Errorf("%w: %s=true: %w", topicconfig.ErrInvalid, enable, off)
		}},
		{keys: []string{enable},
			find:  func(s map[string]string) error { return checkTiering(s, topicconfig.CleanupPolicy) },
			yield: func(map[string]string) map[string]string { return map[string]string{enable: "false"} }},
		timeLimit.localConflict(), sizeLimit.localConflict(), timeLimit.lagConflict(), sizeLimit.lagConflict(),
	}
}

// localConflict is a local limit that the total one does not allow.
func (l limit) localConflict() conflict {
	keys := []string{l.total, l.local, topicconfig.RemoteCopyDisable}
	return conflict{keys: keys,
		find: func(s map[string]string) error { return checkTiering(s, keys...) },
		yield: func(s map[string]string) map[string]string {
			if numberOf(s, l.total) < 0 {
				return map[string]string{l.local: valueOf(nil, l.local)}
			}
			return map[string]string{l.local: valueOf(s, l.total)}
		}}
}

// lagConflict is a delay of the upload beyond the time or the size at which a segment leaves the disks.
func (l limit) lagConflict() conflict {
	return conflict{keys: []string{l.total, l.local, l.copyLag},
		find: func(s map[string]string) error {
			name := l.local
			if valueOf(s, name) == valueOf(nil, name) {
				name = l.total
			}
			if lag, most := numberOf(s, l.copyLag), numberOf(s, name); isTiered(s) && most >= 0 && lag > most {
				return fmt.Errorf("%w: %s=%d exceeds %s=%d: lower or remove the lag", topicconfig.ErrInvalid, l.copyLag,
					lag, name, most)
			}
			return nil
		},
		yield: func(map[string]string) map[string]string { return map[string]string{l.copyLag: "0"} }}
}

// checkTiering is topicconfig.CheckTiering for some of the settings.
func checkTiering(settings map[string]string, names ...string) error {
	if !isTiered(settings) {
		return nil
	}
	if err := topicconfig.CheckTiering(Changed(only(settings, names...), only(settings, enable), nil)); err != nil {
		return fmt.Errorf("%w: %w", topicconfig.ErrInvalid, err)
	}
	return nil
}

func isTiered(settings map[string]string) bool { return valueOf(settings, enable) == "true" }

func numberOf(settings map[string]string, name string) int64 {
	n, _ := strconv.ParseInt(valueOf(settings, name), 10, 64) // topicconfig.Validate refuses other values
	return n
}

func only(settings map[string]string, names ...string) map[string]string {
	some := map[string]string{}
	for _, name := range names {
		if value, set := settings[name]; set {
			some[name] = value
		}
	}
	return some
}

// inEffect returns the settings in which a topic's conflicts are found. A compacted topic does not inherit tiering.
// Kafka has no such default, so applications that create compacted topics don't know that they must turn it off.
func inEffect(inherited, own map[string]string) map[string]string {
	settings := Changed(inherited, own, nil)
	if _, decided := own[enable]; !decided && isTiered(settings) && topicconfig.Parse(settings).Compact {
		delete(settings, enable)
	}
	return settings
}

// introduced returns the first conflict of after that before lacks, or for one of whose keys touched is true.
func introduced(before, after map[string]string, off error, touched func(key string) bool) error {
	for _, c := range conflicts(off) {
		if err := c.find(after); err != nil && (c.find(before) == nil || slices.ContainsFunc(c.keys, touched)) {
			return err
		}
	}
	return nil
}

// changes returns a function that reports whether a key has different values.
func changes(before, after map[string]string) func(string) bool {
	return func(key string) bool { return valueOf(before, key) != valueOf(after, key) }
}

// CheckNewTopic refuses the conflicts of a new topic's own settings. A conflict among the stored defaults alone does
// not keep topics from being created. off says why the cluster cannot tier, or is nil.
func CheckNewTopic(inherited, own map[string]string, off error) error {
	return introduced(inEffect(inherited, nil), inEffect(inherited, own), off, func(key string) bool {
		_, set := own[key]
		return set
	})
}

// CheckChange refuses the conflicts that a change of a topic's own settings introduces. A conflict that the topic
// already has may remain, unless the change has new values for it.
func CheckChange(inherited, before, after map[string]string, off error) error {
	was, will := inEffect(inherited, before), inEffect(inherited, after)
	return introduced(was, will, off, changes(was, will))
}

// CheckTopic is CheckChange for a topic of a state, and also protects its tiered records.
func CheckTopic(st *fsm.State, t *fsm.Topic, after map[string]string, off error) (err error) {
	inherited := st.DefaultsOf(t.Name)
	if st.TieredBytes(t.ID) > 0 {
		err = topicconfig.ValidateTiered(t.Settings(), Changed(inherited, after, nil))
	}
	return cmp.Or(err, CheckChange(inherited, t.Config, after, off))
}

// checkDefaults is CheckChange for the defaults themselves. As in Kafka, their local limits must fit the total ones in
// any cluster that can tier, because a topic may turn tiering on.
func checkDefaults(before, after map[string]string, off error) error {
	touched := changes(before, after)
	if err := introduced(before, after, off, touched); err != nil || off != nil {
		return err
	}
	tiered := func(defaults map[string]string) map[string]string {
		limits := only(defaults, timeLimit.total, timeLimit.local, sizeLimit.total, sizeLimit.local)
		limits[enable] = "true"
		return limits
	}
	return introduced(tiered(before), tiered(after), nil, func(key string) bool { return key != enable && touched(key) })
}

// checkInheritance refuses new defaults that give a topic a conflict. One that it already has blocks no default.
func checkInheritance(own, before, after map[string]string, off error) error {
	return introduced(inEffect(before, own), inEffect(after, own), off, func(string) bool { return false })
}

// Fitted returns set, and the values for tiering that the topic needs to get no conflict from it. It is for an import,
// which cannot refuse the settings of its source. own are the topic's present settings.
func Fitted(inherited, own, set map[string]string) map[string]string {
	before, fitted := inEffect(inherited, own), Changed(set, nil, nil)
	for _, c := range conflicts(nil) {
		after := inEffect(inherited, Changed(own, fitted, nil))
		if c.yield != nil && c.find(after) != nil && c.find(before) == nil {
			maps.Copy(fitted, c.yield(after))
		}
	}
	return fitted
}
