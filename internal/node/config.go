package node

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect"
	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/internal/service/selffault"
	"github.com/vtop-log/vtop/kafka"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Config holds all settings of a node. Most fields are those of vtopd's flags, which the errors name. Begin with
// Defaults.
type Config struct {
	// Config has the settings as the operator gave them. clusterConfig completes them.
	cluster.Config
	Kafka kafka.Config

	// KafkaAddr and Advertise.Kafka are lists: see Listeners. Start opens no port for an empty address.
	KafkaAddr, AdminAddr string
	// ListenerSettings have the form NUMBER:NAME=VALUE, and need a Setter.
	ListenerSettings []string
	Setter           Setter
	Store            StoreSettings
	BackupKeyFile    string
	TransferNodes    []string
	ImportLogins     string

	// BackupWithoutPasswords accepts that backups lack the users' passwords if there is no BackupKeyFile.
	BackupWithoutPasswords bool

	// Throwaway declares that nobody needs the cluster's data. Only then do BootstrapExpect empty nodes form a cluster by
	// themselves.
	Throwaway bool
	// NewACLMode names the ACL mode of a new cluster. If it is empty, a cluster with logins enforces ACLs.
	NewACLMode string

	TLSFiles        tlsid.Files
	KafkaTLS        tlsid.Files
	KafkaClientAuth kafka.ClientAuth
	AllowPlaintext  bool
	Logins          LoginSettings

	Logs                  Logs
	AuditTopic            bool
	MetricsMaxGroupSeries int
	RequireRack           bool
	RedirectClients       bool

	// Drills injects the faults that concern the process. Without it, the node allows no drills.
	Drills inspect.Drills
	// Network, if set, carries the connections of the Kafka, peer and admin ports. Kill needs it.
	Network *selffault.Network
	// LimitOrigin says what the limit on Kafka connections follows from, for the status.
	LimitOrigin string
	// WithoutSecrets makes Validate skip the keys and the files.
	WithoutSecrets bool
}

// ErrUsage marks errors that a restart with the same settings would only repeat.
var ErrUsage = errors.New("usage")

const (
	// MinRepairHold and MinJournal are the least values of --repair-hold and --journal-size.
	MinRepairHold = 5 * time.Second
	MinJournal    = 32 << 20

	defaultPeerPort = "9640"
)

// Defaults returns the default settings.
func Defaults() Config {
	host, _ := os.Hostname()
	return Config{
		Config: cluster.Config{
			Name:            vtop.NodeName(host),
			DataDir:         "./vtop-data",
			PeerBind:        "127.0.0.1:" + defaultPeerPort,
			GossipBind:      "127.0.0.1:9641",
			BootstrapExpect: 1,
			BootstrapWait:   900 * time.Millisecond,
			DNSCacheTime:    35 * time.Second, // 30 s in the DNS of Kubernetes, and 5 s for a lookup that is lost
			LeaseTime:       10 * time.Second,
			NodeTimeout:     3 * time.Second,
			RaftHeartbeat:   time.Second,
			HealAfter:       10 * time.Minute,
			DiskStallLimit:  10 * time.Second,
			JournalInterval: 5 * time.Millisecond,
			ScrubRate:       8 << 20,
			RepairHold:      2 * time.Minute,
			OffsetRetention: 7 * 24 * time.Hour,
			Backup:          archive.Settings{Interval: 5 * time.Minute, Keep: 7 * 24 * time.Hour},
		},
		Kafka:                 kafka.DefaultConfig(),
		KafkaAddr:             "127.0.0.1:9092",
		AdminAddr:             "127.0.0.1:9642",
		ListenerSettings:      []string{},
		KafkaClientAuth:       kafka.ClientAuthNone,
		Logins:                LoginSettings{OAuth: auth.TokenConfig{PrincipalClaim: "sub"}},
		ImportLogins:          imports.DefaultLoginDir,
		Logs:                  Logs{Level: "info", Format: "text"},
		MetricsMaxGroupSeries: 10_000,
		RedirectClients:       true,
		LimitOrigin:           "--kafka-max-connections",
	}
}

// Validate checks the settings and their combinations, and loads the secrets of the store. Each error says what to
// change.
func (c *Config) Validate() (errs []error) {
	refuse := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if err := tlsid.CheckName(c.Name); err != nil || len(c.Name) > 63 {
		refuse("--node-id %q: want a unique name of 1 to 63 characters that is valid in a certificate (%v)", c.Name,
			err)
	}
	for _, a := range []struct{ flag, bind, advertise string }{
		{"peer", c.PeerBind, c.Advertise.Peer}, {"gossip", c.GossipBind, c.Advertise.Gossip},
		{"admin", c.AdminAddr, c.Advertise.Admin},
	} {
		if err := checkAddress(a.flag, a.bind, a.advertise); err != nil {
			refuse("%w", err)
		}
	}
	for _, address := range c.Join {
		if _, err := input.Address(address, defaultPeerPort); err != nil {
			refuse("--join: %w", err)
		}
	}
	for _, name := range c.TransferNodes {
		if err := tlsid.CheckName(vtop.NodeName(name)); err != nil {
			refuse("--transfer-allow: %w", err)
		}
	}
	if c.RepairRate != 0 && c.RepairRate < 64<<10 {
		refuse("--repair-rate %s: want at least 64 KiB per second, or 0 to adapt to client load",
			input.FormatSize(c.RepairRate))
	}
	if c.RepairRate > 1<<40 || c.ScrubRate > 1<<40 {
		refuse("--repair-rate %s, --scrub-rate %s: want at most 1 TiB a second", input.FormatSize(c.RepairRate),
			input.FormatSize(c.ScrubRate))
	}
	if c.RepairHold < MinRepairHold {
		refuse("--repair-hold %s: want 5s or more: a repair reports its progress about once a second", c.RepairHold)
	}
	if hclog.LevelFromString(c.Logs.Level) == hclog.NoLevel {
		refuse("--log-level %q: want trace, debug, info, warn or error", c.Logs.Level)
	}
	if c.HealAfter < time.Second || c.NodeTimeout < 500*time.Millisecond || c.DiskStallLimit < time.Second {
		refuse("--heal-after %s, --node-timeout %s, --disk-stall-limit %s: want at least 1s, 500ms, 1s", c.HealAfter,
			c.NodeTimeout, c.DiskStallLimit)
	}
	if c.Logs.Format != "text" && c.Logs.Format != "json" {
		refuse("--log-format %q: want text or json", c.Logs.Format)
	}
	if c.Kafka.DefaultRanges < 1 || c.Kafka.DefaultReplicas < 1 {
		refuse("--default-ranges %d, --default-replicas %d: want 1 or more", c.Kafka.DefaultRanges, c.Kafka.DefaultReplicas)
	}
	c.checkFirstStart(refuse)
	c.checkRack(refuse)
	c.checkJournal(refuse)
	c.checkSecrets(refuse)
	c.checkLeaseTimes(refuse)
	c.checkClientPort(refuse)
	c.checkListeners(refuse)
	c.checkStore(refuse)
	checkPrivateKey(refuse, "--tls-key", c.TLSFiles.Key)
	return errs
}

func (c *Config) checkRack(refuse refuser) {
	if c.RequireRack && c.Rack == "" {
		refuse("--rack is empty, but --require-rack is set: name the node's failure domain. Kubernetes gives a pod the " +
			"label topology.kubernetes.io/zone of its machine from 1.35 on, or with the gate PodTopologyLabelsAdmission")
	}
}

func (c *Config) checkJournal(refuse refuser) {
	if c.JournalDir != "" && !filepath.IsAbs(c.JournalDir) { // vtopd recover must find it from any working directory
		refuse("--journal-dir %s: want an absolute path", c.JournalDir)
	}
	if c.JournalSize != 0 && c.JournalSize < MinJournal || c.JournalSize > 512<<20 {
		refuse("--journal-size %s: want 32MiB to 512MiB, or 0 to follow the load", input.FormatSize(c.JournalSize))
	}
	if c.JournalInterval < 0 || c.JournalInterval > 10*time.Millisecond {
		refuse("--journal-interval %s: want 0s to 10ms", c.JournalInterval)
	}
}

// refuser reports an invalid setting. Its arguments are those of fmt.Errorf.
type refuser func(format string, args ...any)

func (c *Config) checkSecrets(refuse refuser) {
	if (c.TLSFiles.Cert == "") != (c.TLSFiles.Key == "") || (c.TLSFiles.Cert == "") != (c.TLSFiles.CA == "") {
		refuse("--tls-cert, --tls-key and --tls-ca go together: give all three or none")
	}
	if c.TLSFiles.Cert == "" && !c.AllowPlaintext {
		for flag, addr := range map[string]string{"--peer-addr": c.PeerBind, "--admin-addr": c.AdminAddr} {
			if !Loopback(addr) {
				refuse("%s %s is not loopback and has no TLS: give --tls-cert, --tls-key and --tls-ca (vtopctl cert issue "+
					"makes them), or --allow-plaintext if the network is trusted", flag, addr)
			}
		}
	}
	if c.WithoutSecrets {
		return
	}
	if key, err := base64.StdEncoding.DecodeString(c.GossipKey); err != nil ||
		!slices.Contains([]int{0, 16, 24, 32}, len(key)) {
		refuse("--gossip-key: want base64 of 16, 24 or 32 bytes (openssl rand -base64 32), got %s to %s",
			phrase.CountedAs(len(c.GossipKey), "character that decodes", "characters that decode"),
			phrase.Counted(len(key), "byte"))
	}
	if c.TLSFiles.Cert != "" && c.GossipKey == "" && !cluster.KeepsGossipKey(c.DataDir) {
		refuse("--tls-cert needs --gossip-key (or VTOP_GOSSIP_KEY), because TLS does not protect gossip. Create a key " +
			"with 'openssl rand -base64 32' and use it on every node")
	}
}

func (c *Config) checkLeaseTimes(refuse refuser) {
	if c.RaftHeartbeat < 100*time.Millisecond {
		refuse("--raft-heartbeat %s: want 100ms or more", c.RaftHeartbeat)
	}
	// A Raft election takes up to three heartbeat timeouts. A lease must last for three elections.
	if c.LeaseTime < 9*c.RaftHeartbeat {
		refuse("--lease-time %s must be at least nine times --raft-heartbeat %s, or leases "+
			"expire during a Raft election", c.LeaseTime, c.RaftHeartbeat)
	}
	limits := group.DefaultLimits()
	if err := limits.CheckLease(c.LeaseTime); err != nil {
		refuse("--lease-time: %w", err)
	}
}

// checkAddress checks the address at which a port listens, and the one that others connect to.
func checkAddress(plane, bind, advertise string) error {
	if _, err := input.ListenAddress(bind); err != nil {
		return fmt.Errorf("--%s-addr: %w", plane, err)
	}
	if advertise == "" && input.Wildcard(bind) {
		return fmt.Errorf("--%s-addr %q: other machines can't connect to a wildcard address: give --%[1]s-advertise "+
			"HOST:PORT", plane, bind)
	}
	if _, err := input.Address(cmp.Or(advertise, bind), ""); err != nil {
		return fmt.Errorf("--%s-advertise: %w", plane, err)
	}
	return nil
}

// Loopback reports whether only this machine can connect to a listen address.
func Loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// checkPrivateKey applies configfile.CheckPrivate to the key that a flag names.
func checkPrivateKey(refuse refuser, flag, path string) {
	if err := configfile.CheckPrivate(path, "a private key"); err != nil {
		refuse("%s: %w", flag, err)
	}
}
