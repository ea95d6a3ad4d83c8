package main

import (
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/input"
)

// bindFlags binds each flag to its setting. The help texts are also the comments in packaging/vtopd.toml: see
// sample_test.go.
func bindFlags(f *pflag.FlagSet, c *config) {
	f.String("config", "", "TOML configuration file; settings have the same names as these flags")
	f.Var(input.TextFlag(&c.Name), "node-id", "name of this node, unique in the cluster")
	f.Var(input.PathFlag(&c.DataDir), "data-dir", "directory for this node's data; nodes must not share a directory")
	f.Var(input.PathFlag(&c.JournalDir), "journal-dir",
		"absolute path of a directory for the write journal, such as on a faster disk (default: in data-dir)")
	f.Var(input.DurationFlag(&c.JournalInterval), "journal-interval",
		"time between syncs of the write journal above 4,000 small writes a second; 0s never waits, but needs more IOPS")
	f.Var(input.SizeFlag(&c.JournalSize), "journal-size",
		"size of the write journal, which takes up to four times as much memory (0: 32 to 192 MiB, by the busy ranges)")
	f.Var(input.TextFlag(&c.Rack), "rack", "failure domain of this node; replicas are spread over racks")
	f.BoolVar(&c.RequireRack, "require-rack", c.RequireRack, "refuse to start if --rack is empty")
	f.Var(input.TextFlag(&c.KafkaAddr), "kafka-addr", "listen address for Kafka clients, or several with commas")
	f.Var(input.TextFlag(&c.Advertise.Kafka), "kafka-advertise",
		"address that Kafka clients connect to, one for each of --kafka-addr (default: the same)")
	f.StringArrayVar(&c.ListenerSettings, "kafka-listener-settings", c.ListenerSettings,
		"TLS and login settings of one address of --kafka-addr, by its place: 2:kafka-sasl-mechanisms=SCRAM-SHA-256")
	f.Var(input.TextFlag(&c.PeerBind), "peer-addr", "listen address for Raft and replication")
	f.Var(input.TextFlag(&c.Advertise.Peer), "peer-advertise",
		"peer address that other nodes connect to (default: --peer-addr)")
	f.Var(input.TextFlag(&c.GossipBind), "gossip-addr", "listen address for gossip, TCP and UDP")
	f.Var(input.TextFlag(&c.Advertise.Gossip), "gossip-advertise",
		"gossip address that other nodes connect to (default: --gossip-addr)")
	f.Var(input.TextFlag(&c.AdminAddr), "admin-addr", "listen address for vtopctl, health checks and metrics")
	f.Var(input.TextFlag(&c.Advertise.Admin), "admin-advertise",
		"admin address that other nodes and vtopctl connect to (default: --admin-addr)")
	bindJoinFlags(f, c)
	bindTLSFlags(f, c)
	f.Var(input.KeywordFlag(&c.Logs.Level), "log-level", "lowest level to log: trace, debug, info, warn or error")
	f.Var(input.KeywordFlag(&c.Logs.Format), "log-format", "format of the log: text or json")
	f.Var(input.DurationFlag(&c.LeaseTime), "lease-time",
		"how long a node keeps serving its ranges without contact to a confirmed Raft leader")
	f.Var(input.DurationFlag(&c.NodeTimeout), "node-timeout",
		"how long a node may be unresponsive before other nodes take over the ranges that it leads")
	f.Var(input.DurationFlag(&c.RaftHeartbeat), "raft-heartbeat",
		"Raft heartbeat and election timeout; slow elections raise the latter up to four times")
	f.Var(input.DurationFlag(&c.HealAfter), "heal-after",
		"how long a node may be down before its replicas are rebuilt elsewhere, or a new node may take its name")
	f.Var(input.DurationFlag(&c.DiskStallLimit), "disk-stall-limit",
		"exit with code 5 if the disk hangs for this long")
	f.Var(input.SizeFlag(&c.DiskReserve), "disk-reserve",
		"reject writes below this much free space (0: the lesser of 1 GiB and 5 %, at least 64 MiB)")
	f.Var(input.WordsFlag(&c.TransferNodes), "transfer-allow",
		"names of the nodes that may seal and copy segments from this one (default: all nodes of the cluster)")
	f.Var(input.RateFlag(&c.RepairRate), "repair-rate",
		"maximum bytes per second for each automatic repair (0: adapt to client load)")
	f.Var(input.RateFlag(&c.ScrubRate), "scrub-rate",
		"bytes per second at which sealed segments are checked for corruption in the background (0: off)")
	f.Var(input.DurationFlag(&c.RepairHold), "repair-hold",
		"how long a stalled repair may delay retention and compaction")
	f.Var(input.DurationFlag(&c.OffsetRetention), "offsets-retention",
		"how long to keep the offsets of an empty group, or of a topic that a group has dropped (negative: permanently)")
	f.Var(input.DurationFlag(&c.Kafka.MaxTransactionTimeout), "transaction-max-timeout",
		"longest transaction.timeout.ms that a producer may have; an open transaction holds read_committed readers back")
	f.BoolVar(&c.allowDrills, "allow-drills", c.allowDrills,
		"allow vtopctl drill to kill, pause, restart, slow down and cut off this node, and to wipe its replicas")
	f.BoolVar(&c.supervised, "supervised", c.supervised,
		"a supervisor restarts this process, so it must not restart itself in a drill (systemd is detected)")
	f.Var(input.PathFlag(&c.ImportLogins), "import-logins",
		"directory with the files that vtopctl import start --login may name; they are read while the node runs")
	bindStoreFlags(f, c)
	bindClientFlags(f, c)
	cli.ReadAsTyped(f)
}

// bindJoinFlags binds the settings with which a node finds or bootstraps its cluster.
func bindJoinFlags(f *pflag.FlagSet, c *config) {
	f.Var(input.WordsFlag(&c.Join), "join",
		"peer addresses (HOST:PORT) of the initial nodes; use the same list on every node")
	f.BoolVar(&c.Throwaway, "throwaway", c.Throwaway,
		"for data that nobody needs: empty nodes form a cluster without vtopctl cluster init, also in memory")
	f.IntVar(&c.BootstrapExpect, "bootstrap-expect", c.BootstrapExpect,
		"with --throwaway, the number of empty nodes that form a cluster together; 0 only joins one")
	f.Var(input.PathFlag(&c.BootstrapPermit), "bootstrap-permit",
		"with --throwaway, form a cluster only if this file exists; the node deletes it once it belongs to one")
	f.Var(input.DurationFlag(&c.BootstrapWait), "bootstrap-wait",
		"how long empty nodes wait for an existing cluster to contact them before they bootstrap a new one")
	f.Var(input.DurationFlag(&c.DNSCacheTime), "dns-cache-time",
		"how long a host name may resolve to its old address; with names, it is added to a --bootstrap-wait above 0s")
}

// bindTLSFlags binds the settings that protect the ports.
func bindTLSFlags(f *pflag.FlagSet, c *config) {
	f.Var(input.PathFlag(&c.TLSFiles.Cert), "tls-cert",
		"certificate file of this node; enables mutual TLS on the peer and admin ports")
	f.Var(input.PathFlag(&c.TLSFiles.Key), "tls-key", "private key file for --tls-cert")
	f.Var(input.PathFlag(&c.TLSFiles.CA), "tls-ca", "certificate file of the cluster's CA")
	f.Var(input.PathFlag(&c.KafkaTLS.Cert), "kafka-tls-cert",
		"certificate file for the Kafka port, including intermediate certificates; enables TLS on that port")
	f.Var(input.PathFlag(&c.KafkaTLS.Key), "kafka-tls-key", "private key file for --kafka-tls-cert")
	f.Var(input.PathFlag(&c.KafkaTLS.CA), "kafka-tls-ca",
		"file with the CA certificates for verifying Kafka clients")
	f.Var(input.KeywordFlag(&c.KafkaClientAuth), "kafka-client-auth",
		"whether Kafka clients need a certificate: none, request (verified if sent) or require")
	f.Var(input.TextFlag(&c.GossipKey), "gossip-key",
		"gossip encryption key: 16, 24 or 32 bytes in base64, the same on every node (required with --tls-cert)")
	f.BoolVar(&c.AllowPlaintext, "allow-plaintext", c.AllowPlaintext,
		"allow the peer and admin ports to listen on non-loopback addresses without TLS")
}

// bindClientFlags binds the settings that concern Kafka clients.
func bindClientFlags(f *pflag.FlagSet, c *config) {
	f.BoolVar(&c.AuditTopic, "audit-topic", c.AuditTopic,
		"also append this node's audit events to the topic vtop.audit, which is created if necessary")
	f.IntVar(&c.Kafka.MetricsMaxTopics, "metrics-max-topics", c.Kafka.MetricsMaxTopics,
		"topics that get their own metrics on this node; the rest are added up (0: no per-topic metrics)")
	f.IntVar(&c.MetricsMaxGroupSeries, "metrics-max-group-series", c.MetricsMaxGroupSeries,
		"maximum number of metric series about consumer groups on this node (0: no per-group metrics)")
	f.IntVar(&c.Kafka.MaxConnections, "kafka-max-connections", c.Kafka.MaxConnections,
		"maximum number of Kafka connections; a further one replaces one without a login or a request, or is closed")
	f.IntVar(&c.Kafka.MaxConnectionsPerIP, "kafka-max-connections-per-ip", c.Kafka.MaxConnectionsPerIP,
		"maximum number of Kafka connections from one IP address (0: no limit)")
	f.Var(input.SizeFlag(&c.Kafka.MaxProduceFrame), "kafka-max-request",
		"maximum size of a Produce request; a larger request closes the connection")
	f.Var(input.SizeFlag(&c.Kafka.RequestBytes), "kafka-request-memory",
		"memory for Kafka requests, and as much again for work on them; when it is used up, the node pauses reading")
	f.Var(input.SizeFlag(&c.Kafka.ResponseBytes), "kafka-response-memory",
		"total memory for records in Fetch responses; when it is used up, fetches wait")
	f.Var(input.RateFlag(&c.Kafka.ProduceQuota), "produce-quota",
		"bytes per second that a client id may produce to this node, unless a cluster quota applies (0: no limit)")
	f.Var(input.RateFlag(&c.Kafka.FetchQuota), "fetch-quota",
		"bytes per second that a client id may fetch from this node, unless a cluster quota applies (0: no limit)")
	f.BoolVar(&c.Kafka.AutoCreate, "auto-create-topics", c.Kafka.AutoCreate,
		"create a topic when a client first asks for it")
	f.BoolVar(&c.RedirectClients, "redirect-clients", c.RedirectClients,
		"when a node falls silent, send the clients that wait for it to the new leaders")
	f.Int32Var(&c.Kafka.DefaultRanges, "default-ranges", c.Kafka.DefaultRanges,
		"default number of ranges (Kafka partitions) of a new topic")
	f.Int16Var(&c.Kafka.DefaultReplicas, "default-replicas", c.Kafka.DefaultReplicas,
		"default replication factor of a new topic; a smaller cluster uses one replica per node")
	bindLoginFlags(f, c)
}

// bindLoginFlags binds the settings that decide who a Kafka client is.
func bindLoginFlags(f *pflag.FlagSet, c *config) {
	given, logins := &c.Logins, &c.Kafka.Logins
	f.Var(input.WordsFlag(&given.Mechanisms), "kafka-sasl-mechanisms",
		"require Kafka clients to log in with one of these: SCRAM-SHA-256, SCRAM-SHA-512, PLAIN, OAUTHBEARER")
	f.BoolVar(&logins.AllowAnonymous, "kafka-allow-anonymous", logins.AllowAnonymous,
		"also serve Kafka clients that have neither a login nor a certificate, as User:ANONYMOUS")
	f.BoolVar(&logins.AllowPlaintext, "kafka-allow-plaintext", logins.AllowPlaintext,
		"also accept plaintext connections on a Kafka port with TLS")
	f.BoolVar(&logins.SecretsWithoutTLS, "kafka-sasl-plain-without-tls", logins.SecretsWithoutTLS,
		"allow PLAIN and OAUTHBEARER without TLS, although they send the password or token unencrypted")
	f.IntVar(&logins.FailureRate, "kafka-login-failure-rate", logins.FailureRate,
		"wrong passwords that one address may try each second; a crowd of SCRAM logins gets up to ten times as many")
	f.Var(input.TextFlag(&given.Rules), "kafka-principal-rules",
		"rules that map a client certificate's subject to a principal, as in Kafka's ssl.principal.mapping.rules")
	f.Var(input.DurationFlag(&logins.MaxReauth), "kafka-max-reauth",
		"how long a SASL login is valid before the client must log in again (0: no limit)")
	f.Var(input.PathFlag(&given.OAuth.JWKS), "oauth-jwks",
		"file or https URL with the public keys (JWKS) of the identity provider, for OAUTHBEARER")
	f.Var(input.PathFlag(&given.OAuth.CA), "oauth-jwks-ca",
		"file with the CA certificates for the URL in --oauth-jwks (default: those of the system)")
	f.Var(input.TextFlag(&given.OAuth.Issuer), "oauth-issuer", "issuer (iss) that a token must have")
	f.Var(input.ListFlag(&given.OAuth.Audiences), "oauth-audience",
		"audiences (aud), of which a token must have at least one")
	f.Var(input.TextFlag(&given.OAuth.PrincipalClaim), "oauth-principal-claim",
		"claim of a token that has the user's name")
	f.Var(input.KeywordFlag(&c.NewACLMode), "initial-acl-mode",
		"ACL mode of a new cluster: off, dry-run or enforce (default: enforce if Kafka clients can log in, or else off)")
	f.Var(input.TextFlag(&given.SuperUsers), "super-users",
		"principals that need no ACLs, separated by semicolons: User:admin;User:CN=ops,O=Example")
}

// bindStoreFlags binds the settings of backups.
func bindStoreFlags(f *pflag.FlagSet, c *config) {
	f.Var(input.TextFlag(&c.Backup.URL), "store",
		"where to keep backups: a directory that all nodes share, or s3://BUCKET/PREFIX?endpoint=URL&region=REGION")
	f.Var(input.PathFlag(&c.Store.Credentials), "store-credentials",
		"file with aws_access_key_id and aws_secret_access_key (default: the variables of those names, in capitals)")
	f.BoolVar(&c.Store.Identity, "store-identity", false,
		"get the bucket's keys from the role of this pod, task or instance: IRSA, Pod Identity, ECS or EC2")
	f.Var(input.TextFlag(&c.Store.Encryption), "store-encryption",
		"encryption to request for new objects: AES256, aws:kms or aws:kms:dsse (default: that of the bucket)")
	f.Var(input.TextFlag(&c.Store.KMSKey), "store-kms-key",
		"ARN of the key for aws:kms (default: the one that AWS manages)")
	f.Var(input.DurationFlag(&c.Backup.Interval), "backup-interval", "time between two backups")
	f.Var(input.DurationFlag(&c.Backup.Keep), "backup-keep",
		"how long to keep backups, including the records of deleted topics; the last complete one never expires")
	f.Var(input.PathFlag(&c.BackupKeyFile), "backup-key-file",
		"file with 32 bytes in base64 that encrypt users' password hashes in backups; the same on all nodes")
	f.BoolVar(&c.BackupWithoutPasswords, "backup-without-passwords", c.BackupWithoutPasswords,
		"without --backup-key-file, accept that backups lack the passwords, so that a restore brings back no user")
}
