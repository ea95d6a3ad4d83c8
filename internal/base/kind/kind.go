// Package kind names the kinds of problems in the status. Scripts rely on these names.
package kind

// Problems of the metadata and of nodes.
const (
	NoRaftLeader     = "no_raft_leader"
	MetadataDiffers  = "metadata_differs"
	Limit            = "limit_near"
	OtherCluster     = "other_cluster"
	NetworkCut       = "network_cut"
	GossipBlocked    = "gossip_blocked"
	KafkaUnreachable = "kafka_port_unreachable"
	FullDisk         = "disk_full"
	DiskStalled      = "disk_stalled"
	SlowDisk         = "slow_disk"
	CopiedDisk       = "copied_disk"
	NodeDown         = "node_down"
	NodePending      = "node_pending"
	NodeUnfit        = "node_unfit"
	CertRefused      = "certificate_refused"
)

// Problems of ranges and groups.
const (
	ReplicaLost     = "replica_lost"
	NoMajority      = "range_no_majority"
	Unavailable     = "range_unavailable"
	Unreadable      = "range_unreadable"
	UnderReplicated = "under_replicated"
	HealPaused      = "heal_paused"
	RepairStuck     = "repair_stuck"
	NoCoordinator   = "no_coordinator"
	Rebalancing     = "group_rebalancing"
	TransactionOpen = "transaction_open"
	UnreadExpiring  = "unread_records_expiring"
)

// Operations that cannot go on. See also RepairStuck and RestoreWaiting.
const (
	DrainStuck  = "drain_stuck"
	HealStuck   = "heal_stuck"
	MoveStuck   = "move_stuck"
	FactorStuck = "replication_factor_stuck"
)

// Problems of backups.
const (
	BackupFailing   = "backup_failing"
	BackupsKept     = "backups_not_expiring"
	BackupPasswords = "backup_lacks_passwords"
	RestoreWaiting  = "restore_waiting"
)

// Problems that only one node sees. The status appends the node to their subjects.
const (
	CertEnding      = "certificate_ending"
	CertExpired     = "certificate_expired"
	CertNotUsed     = "certificate_not_used"
	Clock           = "clock_differs"
	Connections     = "connections_near_limit"
	MemoryWait      = "clients_wait_for_memory"
	Backlog         = "metadata_backlog"
	ListenerClosed  = "listener_closed"
	ListenersDiffer = "listeners_differ"
	Journal         = "journal_failing"
	CompactionStuck = "compaction_stuck"
	LettersStuck    = "dead_letters_stuck"
	GroupType       = "group_type_conflict"
	MembersWait     = "share_consumers_wait"
	TieringStuck    = "tiering_stuck"
	TierUnreadable  = "tier_unreadable"
	ImportStuck     = "import_stuck"
	ImportEarly     = "import_client_early"
	ImportBehind    = "import_client_behind"
	Opening         = "replicas_opening"
	SetAside        = "committed_set_aside"
	// A damaged replica has a bad sealed segment; the others are unusable.
	Damaged     = "segment_damaged"
	Quarantined = "quarantined"
	Failed      = "replica_failed"
)

// OfReplica reports whether a node reports such a problem with a range as its subject.
func OfReplica(kind string) bool {
	return kind == Damaged || kind == Quarantined || kind == Failed || kind == CompactionStuck
}
