package cluster

import (
	"cmp"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Config configures a node. A zero duration selects the default given in parentheses.
type Config struct {
	Name    vtop.NodeName
	DataDir string
	// JournalDir holds the write journal; see storage.Options. Optional.
	JournalDir string
	// JournalInterval is the time between two syncs of a busy write journal; see storage.Options. Optional.
	JournalInterval time.Duration
	// JournalSize is the size of the write journal's two files together. Optional.
	JournalSize int64
	// MaxJournalSize is the size up to which the two files together grow while many ranges are busy. Optional.
	MaxJournalSize int64
	// OpenFiles and FlushParallel limit the file descriptors of the store; see storage.Options. Optional.
	OpenFiles, FlushParallel int

	Rack    string
	Version string

	// PeerBind and GossipBind are the listen addresses. Advertise holds the addresses that others connect to.
	PeerBind, GossipBind string
	Advertise            fsm.Addresses
	// MoreKafka has the advertised addresses of the Kafka listeners after the first. Optional.
	MoreKafka []string

	Join            []string
	BootstrapExpect int
	BootstrapWait   time.Duration
	// InitialACLMode, DNSCacheTime and BootstrapPermit are those of meta.Config.
	InitialACLMode  acl.Mode
	BootstrapPermit string
	DNSCacheTime    time.Duration

	// TLS is the node's identity on the peer port; nil means plaintext.
	TLS       *tlsid.Identity
	GossipKey string

	// LeaseTime (10 s) is how long a leader keeps serving without a response from a verified Raft leader. It should
	// be at least three times the longest Raft election, and must not exceed the session timeout of consumer groups
	// (group.Limits.CheckLease).
	LeaseTime time.Duration
	// NodeTimeout (3 s) is how long a node may miss heartbeats before it loses its leases.
	NodeTimeout time.Duration
	// RaftHeartbeat (1 s) is Raft's heartbeat and election timeout.
	RaftHeartbeat time.Duration
	// HealAfter (10 min) is how long a node may be down before its replicas are rebuilt elsewhere.
	HealAfter time.Duration
	// DiskStallLimit (10 s) is how long the disk may hang before OnDiskStall is called.
	DiskStallLimit time.Duration
	// DiskReserve is the disk space to keep free, in bytes. 0 selects the store's default.
	DiskReserve uint64
	// TransferAllow lists the nodes that may ask this node to seal and send segments. Empty means all nodes of the
	// cluster.
	TransferAllow []vtop.NodeName
	// RepairRate limits each automatic repair, in bytes per second. With 0, the rate adapts to the client load.
	RepairRate int64
	// ScrubRate is how fast sealed segments are verified in the background, in bytes per second. 0 disables
	// scrubbing.
	ScrubRate int64
	// RepairHold (2 min) is how long retention waits for a repair that makes no progress.
	RepairHold time.Duration
	// Audit receives the refusals of the peer port. Optional.
	Audit *audit.Trail
	// OnDiskStall ends the process.
	OnDiskStall func(stalled time.Duration)
	// OnSync receives the duration of each fsync of records; see storage.Options. Optional.
	OnSync func(time.Duration)
	// OnFault ends the process when this build cannot apply a committed command. If it is nil, the node panics
	// instead.
	OnFault func(*fsm.Fault)

	// DefaultReplicas is the default replication factor. In a smaller cluster, a topic starts with fewer replicas.
	DefaultReplicas int16
	DefaultRanges   int32

	// Groups limits consumer groups. The zero value selects group.DefaultLimits.
	Groups group.Limits
	// OffsetRetention (7 days) is how long the committed offsets of an empty group are kept. If it is negative, they
	// never expire.
	OffsetRetention time.Duration

	// Backup configures the object store. The zero value means that the node has none.
	Backup archive.Settings
	// SourceLogins has the logins of imports. It is nil if they can use none.
	SourceLogins imports.Logins

	// Host replaces parts of the operating system. Optional.
	Host Host
	// faults is nil unless the node allows drills.
	faults *faults

	// FS holds the data directory. nil selects the real file system.
	FS  vfs.FS
	Log hclog.Logger
}

const (
	beatInterval      = 200 * time.Millisecond
	diskStallSuspect  = 2 * time.Second
	probeInterval     = time.Second
	logEndTimeout     = 200 * time.Millisecond
	promotionDeadline = 5 * time.Second
	balanceEvery      = 10 * time.Second
	homeAfter         = 30 * time.Second
)

func (c *Config) withDefaults() {
	c.LeaseTime = cmp.Or(c.LeaseTime, 10*time.Second)
	c.NodeTimeout = cmp.Or(c.NodeTimeout, 3*time.Second)
	c.RaftHeartbeat = cmp.Or(c.RaftHeartbeat, time.Second)
	c.HealAfter = cmp.Or(c.HealAfter, 10*time.Minute)
	c.DiskStallLimit = cmp.Or(c.DiskStallLimit, 10*time.Second)
	c.DefaultReplicas = cmp.Or(c.DefaultReplicas, 3)
	c.DefaultRanges = cmp.Or(c.DefaultRanges, 1)
	c.Groups = cmp.Or(c.Groups, group.DefaultLimits())
	if c.FS == nil {
		c.FS = vfs.OS()
	}
	if c.Host.Clock == nil {
		c.Host.Clock = newBootClock().Now
	}
}
