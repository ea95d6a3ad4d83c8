package kafka

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

// nodeSetting is a setting of Kafka's brokers that no request can change, with the value that is true for vtop.
type nodeSetting struct {
	name, value string
	kind        kmsg.ConfigType
	// flag is the flag of vtopd that decides the value; empty if none does.
	flag string
}

func textSetting(name, value, flag string) nodeSetting {
	return nodeSetting{name, value, kmsg.ConfigTypeString, flag}
}

func listSetting(name string, values []string, flag string) nodeSetting {
	return nodeSetting{name, strings.Join(values, ","), kmsg.ConfigTypeList, flag}
}

func boolSetting(name string, value bool, flag string) nodeSetting {
	return nodeSetting{name, strconv.FormatBool(value), kmsg.ConfigTypeBoolean, flag}
}

func intSetting[N ~int | ~int16 | ~int32 | ~int64](name string, n N, flag string) nodeSetting {
	return nodeSetting{name, strconv.FormatInt(min(int64(n), math.MaxInt32), 10), kmsg.ConfigTypeInt, flag}
}

func longSetting(name string, n int64, flag string) nodeSetting {
	return nodeSetting{name, strconv.FormatInt(n, 10), kmsg.ConfigTypeLong, flag}
}

// brokerConfigs returns the settings of a broker, sorted by name. Only the defaults of topics are not read-only.
func brokerConfigs(s *Server, n *fsm.Node) (out []described) {
	v := viewOf(s.node)
	fixed := nodeSettings(s, n)
	layers := defaults.OfCluster(v.state.Defaults(), int(s.defaultReplicas(v)))
	for _, key := range layers.Keys() {
		entry := describeKey(key, layers)
		if entry.Name = defaults.BrokerName(key.Name); defaults.InKafka(key.Name) || !entry.IsDefault {
			out = append(out, entry)
		}
		if name := inHours[key.Name]; name != "" {
			fixed = append(fixed, nodeSetting{name: name, value: hours(*entry.Value), kind: kmsg.ConfigTypeInt})
		}
		if ms, err := strconv.ParseInt(*entry.Value, 10, 64); err == nil && key.Name == topicconfig.RetentionMs {
			fixed = append(fixed, intSetting("log.retention.minutes", wholeUnits(ms, time.Minute), ""))
		}
	}
	for _, f := range fixed {
		source := kmsg.ConfigSourceStaticBrokerConfig
		if f.flag == "" {
			source = kmsg.ConfigSourceDefaultConfig
		}
		entry := configEntry(f.name, f.value, source, f.kind)
		entry.ReadOnly = true
		out = append(out, entry)
	}
	for i, entry := range out {
		if len(entry.ConfigSynonyms) == 0 {
			out[i].ConfigSynonyms = append(entry.ConfigSynonyms, synonym(entry.Name, *entry.Value, entry.Source))
		}
	}
	slices.SortFunc(out, func(a, b described) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// BrokerSettings returns the values that DescribeConfigs has for this node. It is empty until the node is registered.
func (s *Server) BrokerSettings() map[string]string {
	out := map[string]string{}
	if n, ok := s.node.State().Node(s.node.Self()); ok {
		for _, entry := range brokerConfigs(s, n) {
			out[entry.Name] = *entry.Value
		}
	}
	return out
}

// nodeSettings returns those of node n. Limits come from this node, because they should be the same on all. Only n
// itself knows its paths and ports, and clients send the request there.
func nodeSettings(s *Server, n *fsm.Node) []nodeSetting {
	all := slices.Concat(s.limitSettings(), coordinatorSettings(s.node), s.producerSettings(), []nodeSetting{
		textSetting("advertised.listeners", strings.Join(n.KafkaAddresses(), ","), "--kafka-advertise"),
		textSetting("broker.rack", n.Rack, "--rack"),
		intSetting("broker.id", n.Broker, "--node-id"),
		intSetting("node.id", n.Broker, "--node-id"),
	})
	if n.Name != s.node.Self() {
		return all
	}
	dirs := []string{s.node.LogDir().Path}
	all = append(all, listSetting("log.dir", dirs, "--data-dir"), listSetting("log.dirs", dirs, "--data-dir"))
	return append(all, s.listenerSettings()...)
}

func (s *Server) limitSettings() []nodeSetting {
	cfg := &s.cfg
	return []nodeSetting{
		boolSetting("auto.create.topics.enable", cfg.AutoCreate, "--auto-create-topics"),
		boolSetting("auto.leader.rebalance.enable", !s.node.State().Balance().Paused, ""),
		boolSetting("delete.topic.enable", true, ""),
		boolSetting("log.cleaner.enable", true, ""),
		boolSetting("remote.log.storage.system.enable", false, ""),
		intSetting("default.replication.factor", cfg.DefaultReplicas, "--default-replicas"),
		intSetting("num.partitions", cfg.DefaultRanges, "--default-ranges"),
		intSetting("fetch.max.bytes", cfg.FetchBytes, ""),
		intSetting("max.connections", cfg.MaxConnections, "--kafka-max-connections"),
		intSetting("max.connections.per.ip", cmp.Or(cfg.MaxConnectionsPerIP, math.MaxInt32),
			"--kafka-max-connections-per-ip"),
		intSetting("socket.request.max.bytes", cfg.MaxProduceFrame, "--kafka-max-request"),
		longSetting("connections.max.idle.ms", cfg.IdleTimeout.Milliseconds(), ""),
		longSetting("connections.max.reauth.ms", cfg.Logins.MaxReauth.Milliseconds(), "--kafka-max-reauth"),
		longSetting("queued.max.request.bytes", cfg.RequestBytes, "--kafka-request-memory"),
	}
}

func (s *Server) producerSettings() []nodeSetting {
	longest := cmp.Or(s.cfg.MaxTransactionTimeout, defaultMaxTransactionTimeout)
	all := []nodeSetting{
		intSetting("transaction.max.timeout.ms", longest.Milliseconds(), "--transaction-max-timeout"),
		intSetting("producer.id.expiration.ms", limits.ProducerExpiry.Milliseconds(), ""),
	}
	if coordinator, err := s.node.Transactions(); err == nil {
		all = append(all, intSetting("transactional.id.expiration.ms", coordinator.Retention().Milliseconds(), ""))
	}
	return all
}

// coordinatorSettings describes groups and transactions, which the Raft voters store.
func coordinatorSettings(node Node) []nodeSetting {
	groups, err := node.Groups()
	if err != nil {
		return nil
	}
	cfg, voters := groups.Config(), len(viewOf(node).raftVoters())
	minutes := wholeUnits(cfg.Retention.Milliseconds(), time.Minute)
	if cfg.Retention < 0 {
		minutes = math.MaxInt32 // Kafka has no value for "permanently"
	}
	return []nodeSetting{
		intSetting("offsets.retention.minutes", minutes, "--offsets-retention"),
		longSetting("offsets.retention.check.interval.ms", cfg.Sweep.Milliseconds(), "--offsets-retention"),
		intSetting("offset.metadata.max.bytes", fsm.MaxOffsetMetadata, ""),
		intSetting("offsets.topic.num.partitions", fsm.GroupSlots, ""),
		{"offsets.topic.replication.factor", strconv.Itoa(voters), kmsg.ConfigTypeShort, ""},
		{"transaction.state.log.replication.factor", strconv.Itoa(voters), kmsg.ConfigTypeShort, ""},
		intSetting("transaction.state.log.min.isr", voters/2+1, ""),
		intSetting("group.max.size", cfg.Limits.MaxMembers, ""),
		intSetting("group.min.session.timeout.ms", cfg.Limits.MinSession.Milliseconds(), ""),
		intSetting("group.max.session.timeout.ms", cfg.Limits.MaxSession.Milliseconds(), ""),
		intSetting("group.initial.rebalance.delay.ms", cfg.Limits.InitialDelay.Milliseconds(), ""),
		intSetting("group.consumer.max.size", cfg.Limits.MaxMembers, ""),
		intSetting("group.consumer.session.timeout.ms", cfg.Limits.ConsumerSession.Milliseconds(), ""),
		intSetting("group.consumer.heartbeat.interval.ms", cfg.Limits.ConsumerHeartbeat.Milliseconds(), ""),
		textSetting("group.consumer.migration.policy", "bidirectional", ""),
		listSetting("group.coordinator.rebalance.protocols", []string{"classic", "consumer"}, ""),
	}
}

// listenerSettings names each listener after its protocol, and adds its number if that name is taken.
func (s *Server) listenerSettings() []nodeSetting {
	s.mu.Lock()
	defer s.mu.Unlock()
	var addresses, protocols, mechanisms []string
	taken := map[string]bool{}
	for position, l := range s.cfg.listeners() {
		name := l.protocol()
		if taken[name] {
			name = fmt.Sprintf("%s_%d", name, position+1)
		}
		taken[name], protocols = true, append(protocols, name+":"+l.protocol())
		for socket, at := range s.listeners {
			if at == position {
				addresses = append(addresses, name+"://"+socket.Addr().String())
			}
		}
		for _, m := range l.Logins.Mechanisms {
			mechanisms = append(mechanisms, string(m))
		}
	}
	slices.Sort(mechanisms)
	return []nodeSetting{
		listSetting("listeners", addresses, "--kafka-addr"),
		textSetting("listener.security.protocol.map", strings.Join(protocols, ","), "--kafka-tls-cert"),
		listSetting("sasl.enabled.mechanisms", slices.Compact(mechanisms), "--kafka-sasl-mechanisms"),
	}
}

// protocol returns the listener's security.protocol.
func (l Listener) protocol() string {
	name := "PLAINTEXT"
	if l.TLS != nil {
		name = "SSL"
	}
	if len(l.Logins.Mechanisms) > 0 {
		name = "SASL_" + name
	}
	return name
}
