package kafka

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

// The broker resource with the empty name has the cluster defaults, under the names of Kafka's broker settings.

// defaultConfigs returns the cluster defaults that were set.
func defaultConfigs(state *fsm.State) (out []described) {
	for _, name := range slices.Sorted(maps.Keys(state.Defaults())) {
		key, _ := topicconfig.Lookup(name)
		entry := configEntry(defaults.BrokerName(name), state.Defaults()[name], configSources[defaults.FromCluster],
			kmsg.ConfigType(key.Type))
		entry.ConfigSynonyms = append(entry.ConfigSynonyms, synonym(entry.Name, *entry.Value, entry.Source))
		entry.Documentation = &key.Doc
		out = append(out, entry)
	}
	return out
}

// alterDefaults changes the cluster defaults. As in Kafka, an invalid value gets INVALID_REQUEST.
func (c configEditor) alterDefaults(change configChange) error {
	if err := checkBroker(c.node, change.name); err != nil {
		return err
	}
	ops := change.ops
	change.ops = nil
	for _, op := range ops {
		key, known := topicconfig.Lookup(defaults.TopicName(op.Name))
		if known && defaults.BrokerName(key.Name) == op.Name {
			op.Name = key.Name
			change.ops = append(change.ops, op)
		} else if op.Op != kmsg.IncrementalAlterConfigOpDelete {
			return refuseBrokerSetting(c.server, op.Name)
		}
	}
	if change.name != "" {
		return refusef(kerr.InvalidRequest, "broker %s cannot have defaults of its own, because all replicas of a topic "+
			"follow the same settings: change the cluster default (kafka-configs --entity-default)", change.name)
	}
	v := viewOf(c.node)
	set, unset, err := change.resolve(v.state.Defaults(), nil)
	if err != nil || len(set)+len(unset) == 0 {
		return err
	}
	err = defaults.Validate(uint32(v.state.Cluster().Level), v.state.Defaults(), set, unset,
		int(c.server.defaultReplicas(v)))
	if err == nil {
		err = defaults.ValidateTiers(v.state, set, unset, c.node.whyNoTiering())
	}
	if err != nil {
		return refusef(kerr.InvalidRequest, "%v", err)
	}
	if c.validateOnly {
		return nil
	}
	if err = defaults.KeepForDeleted(c.ctx, v.state, set, unset, c.node.AlterTopicConfig); err == nil {
		_, err = c.node.ChangeAccess(c.ctx, &fsm.AlterDefaults{Set: set, Delete: unset})
	}
	return err
}

// refuseBrokerSetting says what to do about a setting that is not a cluster default.
func refuseBrokerSetting(s *Server, name string) error {
	if meant, ok := defaults.Meant(name); ok {
		return refusef(kerr.InvalidRequest, "%s cannot be set as a cluster default: set %s", name, meant)
	}
	var settings []nodeSetting
	if self, ok := s.node.State().Node(s.node.Self()); ok {
		settings = nodeSettings(s, self)
	}
	switch at := slices.IndexFunc(settings, func(n nodeSetting) bool { return n.name == name }); {
	case at < 0:
		return refusef(kerr.InvalidRequest, `vtop has no broker setting %.80q: "vtopctl defaults describe" lists those `+
			"that can be changed", name)
	case settings[at].flag == "":
		return refusef(kerr.InvalidRequest, "%s is read-only in vtop: leave it out", name)
	default:
		return refusef(kerr.InvalidRequest, "%s cannot be changed while a node runs: restart each vtopd with %s", name,
			settings[at].flag)
	}
}
