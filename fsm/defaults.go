package fsm

import "strings"

// auditTopic is the name of the audit trail's topic.
const auditTopic = "vtop.audit"

// Defaults returns the cluster defaults that were set. The map is shared: do not write to it.
func (s *State) Defaults() map[string]string { return s.defaults }

// DefaultsOf is Defaults for the topic with that name, which need not exist. They don't apply to vtop's own
// topics: a default that is meant for applications must not delete the audit trail.
func (s *State) DefaultsOf(topic string) map[string]string {
	if topic, _ = FormerName(topic); topic == auditTopic || topic == OffsetsTopic.Name {
		return nil
	}
	return s.defaults
}

// Settings returns the values in effect: those of Config, and the cluster defaults for other keys. Package topicconfig
// adds the built-in values. The map is shared: do not write to it.
func (t *Topic) Settings() map[string]string {
	if t.withDefaults == nil {
		return t.Config
	}
	return t.withDefaults
}

// isSet reports whether a boolean setting is true.
func (t *Topic) isSet(name string) bool {
	return strings.EqualFold(strings.TrimSpace(t.Settings()[name]), "true")
}

// inherit prepares the Settings of a topic that is not published yet, so that a write need not merge two maps.
func (s *State) inherit(t *Topic) {
	switch defaults := s.DefaultsOf(t.Name); {
	case len(defaults) == 0:
		t.withDefaults = nil
	case len(t.Config) == 0:
		t.withDefaults = defaults
	default:
		t.withDefaults = changedConfig(defaults, t.Config, nil)
	}
}
