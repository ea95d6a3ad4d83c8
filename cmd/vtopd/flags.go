package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"
)

// bindFlags binds each flag to its setting. --kafka-addr-advertise is an alias of --kafka-advertise, and likewise for
// the other ports. The help texts are also the comments in packaging/vtopd.toml: see sample_test.go.
func bindFlags(f *pflag.FlagSet, c *config) {
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(strings.Replace(name, "-addr-advertise", "-advertise", 1))
	})
	f.String("config", "", "TOML configuration file; settings have the same names as these flags")
	f.StringVar(&c.NodeID, "node-id", c.NodeID, "name of this node, unique in the cluster")
	f.StringVar(&c.DataDir, "data-dir", c.DataDir, "directory for this node's data; nodes must not share a directory")
	f.StringVar(&c.JournalDir, "journal-dir", c.JournalDir,
		"absolute path of a directory for the write journal, such as on a faster disk (default: in data-dir)")
	f.StringVar(&c.Rack, "rack", c.Rack, "failure domain of this node; replicas are spread over racks")
	f.StringVar(&c.KafkaAddr, "kafka-addr", c.KafkaAddr, "listen address for Kafka clients")
	f.StringVar(&c.KafkaAdvertise, "kafka-advertise", c.KafkaAdvertise,
		"address that Kafka clients connect to (default: --kafka-addr)")
	f.StringVar(&c.PeerAddr, "peer-addr", c.PeerAddr, "listen address for Raft and replication")
	f.StringVar(&c.PeerAdvertise, "peer-advertise", c.PeerAdvertise,
		"peer address that other nodes connect to (default: --peer-addr)")
	f.StringVar(&c.GossipAddr, "gossip-addr", c.GossipAddr, "listen address for gossip, TCP and UDP")
	f.StringVar(&c.GossipAdvertise, "gossip-advertise", c.GossipAdvertise,
		"gossip address that other nodes connect to (default: --gossip-addr)")
	f.StringVar(&c.AdminAddr, "admin-addr", c.AdminAddr, "listen address for vtopctl, health checks and metrics")
	f.StringVar(&c.AdminAdvertise, "admin-advertise", c.AdminAdvertise,
		"admin address that other nodes and vtopctl connect to (default: --admin-addr)")
	f.StringSliceVar(&c.Join, "join", c.Join,
		"peer addresses (HOST:PORT) of the initial nodes; use the same list on every node")
	f.IntVar(&c.BootstrapExpect, "bootstrap-expect", c.BootstrapExpect,
		"number of empty nodes that bootstrap a new cluster together")
	f.Var(&c.BootstrapWait, "bootstrap-wait",
		"how long an empty node waits for an existing cluster to contact it before it bootstraps a new one")
	f.StringVar(&c.TLSCert, "tls-cert", c.TLSCert,
		"certificate file of this node; enables mutual TLS on the peer and admin ports")
	f.StringVar(&c.TLSKey, "tls-key", c.TLSKey, "private key file for --tls-cert")
	f.StringVar(&c.TLSCA, "tls-ca", c.TLSCA, "certificate file of the cluster's CA")
	f.StringVar(&c.KafkaTLSCert, "kafka-tls-cert", c.KafkaTLSCert,
		"certificate file for the Kafka port, including intermediate certificates; enables TLS on that port")
	f.StringVar(&c.KafkaTLSKey, "kafka-tls-key", c.KafkaTLSKey, "private key file for --kafka-tls-cert")
	f.StringVar(&c.KafkaTLSCA, "kafka-tls-ca", c.KafkaTLSCA,
		"file with the CA certificates for verifying Kafka clients")
	f.StringVar(&c.KafkaClientAuth, "kafka-client-auth", c.KafkaClientAuth,
		"whether Kafka clients need a certificate: none, request (verified if sent) or require")
	f.StringVar(&c.GossipKey, "gossip-key", c.GossipKey,
		"gossip encryption key: 16, 24 or 32 bytes in base64, the same on every node (required with --tls-cert)")
	f.BoolVar(&c.AllowPlaintext, "allow-plaintext", c.AllowPlaintext,
		"allow the peer and admin ports to listen on non-loopback addresses without TLS")
	f.StringVar(&c.LogLevel, "log-level", c.LogLevel, "lowest level to log: trace, debug, info, warn or error")
	f.StringVar(&c.LogFormat, "log-format", c.LogFormat, "format of the log: text or json")
	f.Var(&c.LeaseTime, "lease-time",
		"how long a node keeps serving its ranges without contact to a confirmed Raft leader")
	f.Var(&c.NodeTimeout, "node-timeout",
		"how long a node may be unresponsive before other nodes take over the ranges that it leads")
	f.Var(&c.RaftHeartbeat, "raft-heartbeat", "Raft heartbeat and election timeout")
	f.Var(&c.HealAfter, "heal-after",
		"how long a node may be down before its replicas are rebuilt elsewhere, or a new node may take its name")
	f.Var(&c.DiskStallLimit, "disk-stall-limit", "exit with code 5 if the disk hangs for this long")
	f.Var(&c.DiskReserve, "disk-reserve",
		"reject writes below this much free space (0: the lesser of 1 GiB and 5 %, at least 64 MiB)")
	f.StringSliceVar(&c.TransferAllow, "transfer-allow", c.TransferAllow,
		"names of the nodes that may seal and copy segments from this one (default: all nodes of the cluster)")
	f.Var(&c.RepairRate, "repair-rate",
		"maximum bytes per second for each automatic repair (0: adapt to client load)")
	f.Var(&c.ScrubRate, "scrub-rate",
		"bytes per second at which sealed segments are checked for corruption in the background (0: off)")
	f.Var(&c.RepairHold, "repair-hold", "how long a stalled repair may keep retention from deleting segments")
	f.Var(&c.OffsetsRetention, "offsets-retention",
		"how long to keep the committed offsets of an empty consumer group (negative: permanently)")
	f.BoolVar(&c.AllowDrills, "allow-drills", c.AllowDrills,
		"allow vtopctl drill to kill, pause and restart this node, and to wipe its replicas")
	f.BoolVar(&c.Supervised, "supervised", c.Supervised,
		"a supervisor restarts this process, so it must not restart itself in a drill (systemd is detected)")
	bindClientFlags(f, c)
}

// bindClientFlags binds the settings that concern Kafka clients.
func bindClientFlags(f *pflag.FlagSet, c *config) {
	f.IntVar(&c.MetricsMaxTopics, "metrics-max-topics", c.MetricsMaxTopics,
		"topics that get their own metrics on this node; the rest are added up (0: no per-topic metrics)")
	f.IntVar(&c.MetricsMaxGroupSeries, "metrics-max-group-series", c.MetricsMaxGroupSeries,
		"maximum number of metric series about consumer groups on this node (0: no per-group metrics)")
	f.IntVar(&c.MaxConnections, "kafka-max-connections", c.MaxConnections,
		"maximum number of Kafka connections; additional ones are closed immediately")
	f.IntVar(&c.MaxConnectionsPerIP, "kafka-max-connections-per-ip", c.MaxConnectionsPerIP,
		"maximum number of Kafka connections from one IP address (0: no limit)")
	f.Var(&c.MaxRequest, "kafka-max-request", "maximum size of a Produce request; a larger request closes the connection")
	f.Var(&c.RequestMemory, "kafka-request-memory",
		"total memory for Kafka requests; when it is used up, the node pauses reading from clients")
	f.Var(&c.ResponseMemory, "kafka-response-memory",
		"total memory for records in Fetch responses; when it is used up, fetches wait")
	f.Var(&c.ProduceQuota, "produce-quota",
		"bytes per second that a client id may produce to this node, unless a cluster quota applies (0: no limit)")
	f.Var(&c.FetchQuota, "fetch-quota",
		"bytes per second that a client id may fetch from this node, unless a cluster quota applies (0: no limit)")
	f.BoolVar(&c.AutoCreateTopics, "auto-create-topics", c.AutoCreateTopics,
		"create a topic when a client first asks for it")
	f.Int32Var(&c.DefaultRanges, "default-ranges", c.DefaultRanges,
		"default number of ranges (Kafka partitions) of a new topic")
	f.Int16Var(&c.DefaultReplicas, "default-replicas", c.DefaultReplicas,
		"default replication factor of a new topic; a smaller cluster uses one replica per node")
}

// load computes the final settings and validates them. The flags in f must be bound to c and parsed. It applies the
// defaults, then the file, then the environment, then the flags from the command line.
func load(f *pflag.FlagSet, c *config, environ func(string) (string, bool)) error {
	given := map[string]string{}
	f.Visit(func(fl *pflag.Flag) { given[fl.Name] = flagText(fl) })
	*c = defaults()
	c.sources = sources{}
	path := given["config"]
	if path == "" {
		path, _ = environ("VTOP_CONFIG")
		c.sources["config"] = "environment variable VTOP_CONFIG"
	}
	if path != "" {
		if err := c.readFile(path, f); err != nil {
			return err
		}
	}
	var err error
	f.VisitAll(func(fl *pflag.Flag) {
		if err != nil || !isSetting(fl.Name) {
			return
		}
		variable := "VTOP_" + strings.ToUpper(strings.ReplaceAll(fl.Name, "-", "_"))
		text, ok := given[fl.Name]
		if ok {
			delete(c.sources, fl.Name)
		} else if text, ok = environ(variable); ok {
			c.sources[fl.Name] = "environment variable " + variable
		} else {
			return
		}
		if e := setFlag(fl, text); e != nil {
			err = c.sources.explain(fmt.Errorf("--%s: %w", fl.Name, e))
		}
	})
	if err != nil {
		return err
	}
	return c.validate()
}

func flagText(fl *pflag.Flag) string {
	if list, ok := fl.Value.(pflag.SliceValue); ok {
		return strings.Join(list.GetSlice(), ",")
	}
	return fl.Value.String()
}

func setFlag(fl *pflag.Flag, text string) error {
	if list, ok := fl.Value.(pflag.SliceValue); ok {
		var items []string
		for item := range strings.SplitSeq(text, ",") {
			if item = strings.TrimSpace(item); item != "" {
				items = append(items, item)
			}
		}
		return list.Replace(items)
	}
	return fl.Value.Set(text)
}

func environment(name string) (string, bool) { return os.LookupEnv(name) }
