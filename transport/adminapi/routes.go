package adminapi

// This file lists the calls of the admin API, with the roles that can make them. "make docs" turns its groups and their
// comments into docs/admin-api.md.
//
// A node that passes a call on uses its own certificate, after it has checked the operator's role. So a call that is
// open to Viewers must never cause a call that is not.

// Probes, metrics and profiles. A probe on the node's machine may use the node's certificate.
var (
	// HealthPage succeeds while the process runs. It needs no certificate.
	HealthPage = Page{"/healthz", Viewers | Nodes}
	// ReadyPage succeeds while the node serves clients and knows a Raft leader. With the parameter caught-up, the node
	// must also have caught up once since its start. It needs no certificate.
	ReadyPage = Page{"/readyz", Viewers | Nodes}
	// MetricsPage has the metrics in the text format of Prometheus.
	MetricsPage = Page{"/metrics", Viewers}
	// ProfilesPage has Go's profiles. They show the command line and details of the memory, which can contain secrets.
	ProfilesPage = Page{"/debug/pprof/", Admins}
)

// Status and clients.
var (
	// GetStatus returns the health of the cluster, its problems and its nodes, as the answering node sees them.
	GetStatus = Route[None, *Status]{"GET", "/v1/status", Viewers}
	// ListOutages names the ranges that take no writes. It is much cheaper than ListLeases.
	ListOutages = Route[None, []Outage]{"GET", "/v1/outages", Viewers}
	// ListClients returns the Kafka clients of all nodes, and what they write and read.
	ListClients = Route[ClientsRequest, *Clients]{"GET", "/v1/clients", Viewers}
	// CompareStates compares the metadata of all nodes at one Raft index.
	CompareStates = Route[None, *StateHashes]{"GET", "/v1/state-hash", Viewers}
)

// Topics.
var (
	// ListTopics returns all topics with their settings.
	ListTopics = Route[None, []Topic]{"GET", "/v1/topics", Viewers}
	// ListTopicUsage returns all topics with their sizes and rates, for which it asks all nodes.
	ListTopicUsage = Route[None, []TopicUsage]{"GET", "/v1/usage", Viewers}
	// GetTopic returns one topic with its ranges.
	GetTopic = Route[TopicRequest, *TopicDetail]{"GET", "/v1/topics/{topic}", Viewers}
	// CreateTopic creates a topic. It returns once the metadata has the topic, and the ranges get their leaders right
	// after.
	CreateTopic = Route[CreateTopicRequest, *TopicDetail]{"POST", "/v1/topics", Admins}
	// AlterTopic changes the number of replicas. It returns once the metadata has the change, and the replicas follow.
	AlterTopic = Route[AlterTopicRequest, *TopicDetail]{"PATCH", "/v1/topics/{topic}", Admins}
	// ConfigureTopic sets and resets settings, and returns the topic with its new ones. A lower retention deletes
	// records without a warning.
	ConfigureTopic = Route[ConfigureTopicRequest, *Topic]{"PATCH", "/v1/topics/{topic}/config", Admins}
	// AddRanges raises the number of ranges, and returns the topic with its new number.
	AddRanges = Route[AddRangesRequest, *Topic]{"PATCH", "/v1/topics/{topic}/ranges", Admins}
	// TrimTopic deletes the oldest records, and reports for each range whether its records were deleted.
	TrimTopic = Route[TrimRequest, *Trimmed]{"POST", "/v1/topics/{topic}/trim", Admins}
	// DeleteTopic deletes a topic with all its records. Without a store, that cannot be undone.
	DeleteTopic = Route[TopicRequest, None]{"DELETE", "/v1/topics/{topic}", Admins}
	// ListDefaults returns the default of every topic setting, and whether it is built in or set for the cluster.
	ListDefaults = Route[None, []Setting]{"GET", "/v1/defaults", Viewers}
	// AlterDefaults sets and resets such defaults, and returns all of them after the change. A lower retention deletes
	// records without a warning.
	AlterDefaults = Route[DefaultsRequest, []Setting]{"PATCH", "/v1/defaults", Admins}
)

// Leases and segments.
var (
	// ListLeases returns the leader, the offsets and the state of each range.
	ListLeases = Route[OfTopic, []Lease]{"GET", "/v1/leases", Viewers}
	// GetLease returns one range with its replicas and the history of its lease.
	GetLease = Route[RangeRequest, *LeaseDetail]{"GET", "/v1/leases/{topic}/{range}", Viewers}
	// GetLeases returns the details of some ranges, in the order of the request. It leaves out those that don't exist.
	GetLeases = Route[LeasesRequest, []*LeaseDetail]{"GET", "/v1/lease-details", Viewers}
	// GetTopicLeases returns the details of every range of a topic.
	GetTopicLeases = Route[TopicRequest, []*LeaseDetail]{"GET", "/v1/leases/{topic}", Viewers}
	// TransferLease moves a lease to another node. It returns once the new holder serves, or says why it does not.
	TransferLease = Route[TransferRequest, *LeaseDetail]{"POST", "/v1/leases/{topic}/{range}/transfer", Admins}
	// ListSegments returns the segment files of one replica.
	ListSegments = Route[SegmentsRequest, []Segment]{"GET", "/v1/segments/{topic}/{range}", Viewers}
	// SealRange seals the tail of a range. It returns once the sealed segment is committed and catalogued.
	SealRange = Route[SealRequest, *SealResult]{"POST", "/v1/ranges/{topic}/{range}/seal", Admins}
)

// Groups and transactions. Their ids are not in the path, because an id may be "..".
var (
	// ListGroups returns all consumer groups and share groups.
	ListGroups = Route[None, []Group]{"GET", "/v1/groups", Viewers}
	// ListTopicGroups lists the groups that read a topic. Their offsets, lag and losses are those in that topic.
	ListTopicGroups = Route[TopicRequest, []Group]{"GET", "/v1/topics/{topic}/groups", Viewers}
	// GetGroup returns one group with its members and offsets.
	GetGroup = Route[GroupRequest, *GroupDetail]{"GET", "/v1/group", Viewers}
	// ConfigureGroup sets and resets the settings of a group.
	ConfigureGroup = Route[ConfigureGroupRequest, *GroupSettings]{"POST", "/v1/group/config", Admins}
	// ResetOffsets moves the offsets of a group in one topic.
	ResetOffsets = Route[ResetRequest, []OffsetReset]{"POST", "/v1/group/reset", Admins | Nodes}
	// DeleteOffsets deletes the offsets of a group in one topic, and returns them. Their new value is -1.
	DeleteOffsets = Route[DeleteOffsetsRequest, []OffsetReset]{"POST", "/v1/group/delete-offsets", Admins | Nodes}
	// DeleteGroup deletes one group that has no members, with its offsets.
	DeleteGroup = Route[GroupRequest, None]{"DELETE", "/v1/group", Admins | Nodes}
	// DeleteGroups deletes many such groups, and may be repeated.
	DeleteGroups = Route[DeleteGroupsRequest, GroupDeletions]{"POST", "/v1/groups/delete", Admins | Nodes}
	// ListTransactions returns the open transactions, or all transactional ids.
	ListTransactions = Route[TransactionsRequest, []Transaction]{"GET", "/v1/transactions", Viewers}
	// GetTransaction returns the details of one transactional id.
	GetTransaction = Route[TransactionRequest, *TransactionDetail]{"GET", "/v1/transaction", Viewers}
	// AbortTransaction aborts a transaction, and returns it as it was before the abort, or CodeConflict if none is
	// open.
	AbortTransaction = Route[TransactionRequest, *TransactionDetail]{"DELETE", "/v1/transaction", Admins}
)

// Users, ACLs and quotas. The calls that change users and ACLs wait a few seconds for every live node to apply the
// change.
var (
	// ListUsers returns the users of the Kafka port.
	ListUsers = Route[None, []User]{"GET", "/v1/users", Viewers}
	// CreateUser creates a user. The request has hashes of the password, and never the password itself.
	CreateUser = Route[CreateUserRequest, *UserDetail]{"POST", "/v1/users", Admins}
	// SetPassword replaces the hashes of a user's password.
	SetPassword = Route[PasswordRequest, *UserDetail]{"POST", "/v1/user/password", Admins}
	// DeleteUser deletes a user, and returns it with the ACLs that remain.
	DeleteUser = Route[UserRequest, *UserDetail]{"DELETE", "/v1/user", Admins}
	// ListACLs returns all ACLs.
	ListACLs = Route[None, []ACL]{"GET", "/v1/acls", Viewers}
	// AddACLs adds ACLs.
	AddACLs = Route[ACLsRequest, *ACLChange]{"POST", "/v1/acls", Admins}
	// RemoveACLs removes ACLs.
	RemoveACLs = Route[ACLsRequest, *ACLChange]{"POST", "/v1/acls/remove", Admins}
	// GetACLStatus says whether ACLs are enforced.
	GetACLStatus = Route[None, *ACLStatus]{"GET", "/v1/acls/status", Viewers}
	// SetACLMode changes whether ACLs are enforced.
	SetACLMode = Route[ACLModeRequest, *ACLStatus]{"POST", "/v1/acls/mode", Admins}
	// ListRefusals returns the recent requests of Kafka clients, on all nodes, that the present ACLs do not allow.
	ListRefusals = Route[None, *Refusals]{"GET", "/v1/acls/refusals", Viewers}
	// ListQuotas returns all quotas.
	ListQuotas = Route[None, []Quota]{"GET", "/v1/quotas", Viewers}
	// AlterQuota sets or removes a quota, and returns it after the change. It has no rate if it was removed.
	AlterQuota = Route[QuotaRequest, *Quota]{"POST", "/v1/quotas", Admins}
)

// Nodes.
var (
	// ListNodes returns all nodes.
	ListNodes = Route[None, []Node]{"GET", "/v1/nodes", Viewers}
	// GetSafeToStop says whether Raft and every range keep a healthy majority without this node. The status is 200
	// either way, so test the field "safe".
	GetSafeToStop = Route[NodeRequest, *SafeToStop]{"GET", "/v1/nodes/{node}/safe-to-stop", Viewers}
	// DrainNode begins or cancels the move of a node's leases and replicas to other nodes.
	DrainNode = Route[DrainRequest, *DrainResult]{"POST", "/v1/nodes/{node}/drain", Admins}
	// GetDrain reports what is still on a draining node.
	GetDrain = Route[NodeRequest, *DrainResult]{"GET", "/v1/nodes/{node}/drain", Viewers}
	// ReplaceNode rebuilds the replicas of a node on another one, or admits its new disk. With accept_data_loss, it can
	// lose acknowledged records.
	ReplaceNode = Route[ReplaceRequest, *ReplaceResult]{"POST", "/v1/nodes/{node}/replace", Admins}
	// RemoveNode removes a node from the cluster. While the node has leases or replicas, it stays, and the response
	// lists them.
	RemoveNode = Route[NodeRequest, *RemoveResult]{"DELETE", "/v1/nodes/{node}", Admins}
	// InitCluster creates a cluster from empty nodes, or returns the one that the node belongs to. It returns
	// CodeNotReady while it waits for other nodes, and CodeConflict if there are signs of an existing cluster. Call it
	// only for nodes that have never had data: nodes whose disks are not mounted look the same.
	InitCluster = Route[InitRequest, *InitResult]{"POST", "/v1/cluster", Admins}
	// GetUpgrade returns the version of each node, and the cluster's feature level.
	GetUpgrade = Route[None, *Upgrade]{"GET", "/v1/upgrade", Viewers}
	// FinalizeUpgrade raises the feature level permanently. It returns CodeConflict unless every node is ready for
	// that.
	FinalizeUpgrade = Route[FinalizeRequest, *Upgrade]{"POST", "/v1/upgrade/finalize", Admins}
	// RotateGossipKey changes the gossip key of all nodes. It may be repeated with the same key until it is done.
	RotateGossipKey = Route[GossipKey, *GossipRotation]{"POST", "/v1/gossip-key", Admins}
)

// Repairs. Pauses of healing and balancing are stored in the metadata, so they survive restarts.
var (
	// SubmitRepairs begins repairs, and returns one job per range: a new job, or the running job for the same range and
	// destination. If no repair is needed, the entry has the outcome OutcomeNothingToRepair and no id.
	SubmitRepairs = Route[RepairRequest, []Repair]{"POST", "/v1/repairs", Admins}
	// ListRepairs returns the jobs that have not ended, or all that are known, newest first.
	ListRepairs = Route[RepairsRequest, []Repair]{"GET", "/v1/repairs", Viewers}
	// GetRepair returns one job.
	GetRepair = Route[RepairID, *Repair]{"GET", "/v1/repairs/{id}", Viewers}
	// CancelRepair cancels a job, and returns it. Cancelling a finished job changes nothing.
	CancelRepair = Route[RepairID, *Repair]{"POST", "/v1/repairs/{id}/cancel", Admins}
	// RecoverRange continues a range that has lost its majority from one replica, which can lose acknowledged records.
	// It returns the plan, and says whether it was applied.
	RecoverRange = Route[RecoverRequest, *RecoverPlan]{"POST", "/v1/ranges/{topic}/{range}/recover", Admins}
	// ScrubRanges reads the sealed segments of all replicas, and compares them with the catalogue.
	ScrubRanges = ScrubRoute{"/v1/scrub", Admins}
	// GetHeal returns the missing nodes, and the ranges that cannot be healed.
	GetHeal = Route[None, *HealStatus]{"GET", "/v1/heal", Viewers}
	// PauseHeal stops the cluster from rebuilding the replicas of missing nodes.
	PauseHeal = Route[PauseRequest, *HealStatus]{"POST", "/v1/heal/pause", Admins}
	// ResumeHeal ends the pause of healing.
	ResumeHeal = Route[None, *HealStatus]{"POST", "/v1/heal/resume", Admins}
	// GetBalance returns what each node holds, and the planned moves.
	GetBalance = Route[None, *BalanceStatus]{"GET", "/v1/balance", Viewers}
	// PauseBalance stops the cluster from beginning moves that even out the load.
	PauseBalance = Route[PauseRequest, *BalanceStatus]{"POST", "/v1/balance/pause", Admins}
	// ResumeBalance ends the pause of balancing.
	ResumeBalance = Route[None, *BalanceStatus]{"POST", "/v1/balance/resume", Admins}
	// ListSetAside checks the files that the nodes have set aside.
	ListSetAside = Route[SetAsideRequest, *SetAsideList]{"GET", "/v1/aside", Viewers}
	// PruneSetAside checks the files that the nodes have set aside, and deletes all that may go.
	PruneSetAside = Route[SetAsideRequest, *SetAsideList]{"DELETE", "/v1/aside", Admins}
)

// Backups and restores.
var (
	// GetBackups returns the backups, and the state of the store.
	GetBackups = Route[None, *Backups]{"GET", "/v1/backups", Viewers}
	// RequestPoint asks for a backup. It returns before the backup is taken.
	RequestPoint = Route[None, *PointRequested]{"POST", "/v1/backups", Admins}
	// PurgeTopic permanently removes the deleted topics with that name from all backups.
	PurgeTopic = Route[TopicRequest, *Purged]{"DELETE", "/v1/backups/topics/{topic}", Admins}
	// CheckStore tests the store.
	CheckStore = Route[None, *StoreCheck]{"POST", "/v1/store/check", Admins}
	// ClaimStore makes the cluster accept its store as it is: it adopts the unknown backups, and forgets those that are
	// missing.
	ClaimStore = Route[None, *StoreClaim]{"POST", "/v1/store/claim", Admins}
	// BeginRestore restores a cluster or some topics. It returns once the restore has begun.
	BeginRestore = Route[RestoreRequest, *RestorePlan]{"POST", "/v1/restore", Admins}
	// GetRestore returns the running restore, or the last one.
	GetRestore = Route[None, *Restore]{"GET", "/v1/restore", Viewers}
	// CancelRestore cancels the running restore, and returns it, or else the last one.
	CancelRestore = Route[None, *Restore]{"POST", "/v1/restore/cancel", Admins}
	// UndeleteTopic brings a deleted topic back. It begins a restore, unless the topic is still on the nodes' disks.
	UndeleteTopic = Route[UndeleteRequest, *RestorePlan]{"POST", "/v1/topics/{topic}/undelete", Admins}
)

// Imports.
var (
	// ListImports returns the imports and their progress.
	ListImports = Route[ImportsRequest, *Imports]{"GET", "/v1/imports", Viewers}
	// PlanImport says what an import would do, and changes nothing. It watches the source for five seconds, and may be
	// repeated.
	PlanImport = Route[ImportSettings, *ImportPlan]{"POST", "/v1/import-plans", Admins}
	// StartImport begins to copy topics from another cluster, or replaces all settings of the running import with that
	// name. It returns before the topics exist.
	StartImport = Route[ImportRequest, *ImportStart]{"POST", "/v1/imports/{name}", Admins}
	// CopyACLs copies the ACLs of an import's source.
	CopyACLs = Route[CopyRulesRequest, *ImportedRules]{"POST", "/v1/imports/{name}/acls", Admins}
	// CopyQuotas copies the quotas of an import's source.
	CopyQuotas = Route[CopyRulesRequest, *ImportedRules]{"POST", "/v1/imports/{name}/quotas", Admins}
	// MoveGroups takes over the offsets of groups from the source. It watches the source for five seconds, and may be
	// repeated.
	MoveGroups = Route[MoveGroupsRequest, *ImportMove]{"POST", "/v1/imports/{name}/groups", Admins}
	// FinishImport ends the copy of topics, and opens them for writes. That cannot be undone, and with force, records
	// and commits may be missing. It watches the source for five seconds, and may be repeated.
	FinishImport = Route[FinishRequest, *ImportMove]{"POST", "/v1/cutovers", Admins}
	// CancelImport ends an import, and returns the names of its topics, which stay closed.
	CancelImport = Route[ImportName, []string]{"DELETE", "/v1/imports/{name}", Admins}
)

// One node. These calls concern only the node that receives them. Most are the parts from which another node puts
// together its response about the cluster.
var (
	// GetLocal returns the state of the node and of its replicas.
	GetLocal = Route[LocalRequest, *Local]{"GET", "/v1/local", Viewers | Nodes}
	// GetLocalUsage returns the sizes and rates of the node's ranges.
	GetLocalUsage = Route[OfTopic, *LocalUsage]{"GET", "/v1/local/usage", Viewers | Nodes}
	// ListLocalClients returns the node's Kafka clients.
	ListLocalClients = Route[ClientsRequest, *Clients]{"GET", "/v1/local/clients", Viewers | Nodes}
	// ListLocalSegments returns the segment files of the node's replica.
	ListLocalSegments = Route[RangeRequest, []Segment]{"GET", "/v1/local/segments/{topic}/{range}", Viewers | Nodes}
	// ListLocalGroups returns the groups that the node coordinates.
	ListLocalGroups = Route[None, []LocalGroup]{"GET", "/v1/local/groups", Viewers | Nodes}
	// ListLocalOffsets returns offsets of the ranges that the node leads.
	ListLocalOffsets = Route[LocalOffsetsRequest, []LocalOffset]{"GET", "/v1/local/offsets", Viewers | Nodes}
	// ListLocalRefusals returns the recent requests to this node that the present ACLs do not allow.
	ListLocalRefusals = Route[None, *LocalRefusals]{"GET", "/v1/local/refusals", Viewers | Nodes}
	// ListLocalImports returns the node's progress in each import.
	ListLocalImports = Route[ImportsRequest, map[string]LocalImport]{"GET", "/v1/local/imports", Viewers | Nodes}
	// CountLocalUnread returns, for each group, the number of unread records that a trim would delete.
	CountLocalUnread = Route[LocalUnreadRequest, map[string]int64]{"GET", "/v1/local/unread/{topic}/{range}",
		Viewers | Nodes}
	// TrimLocal deletes the oldest records of the ranges that the node leads.
	TrimLocal = Route[LocalTrimRequest, *Trimmed]{"POST", "/v1/local/trim/{topic}", Admins | Nodes}
	// ScrubLocal reads the node's sealed segments, and compares them with the catalogue.
	ScrubLocal = ScrubRoute{"/v1/local/scrub", Admins | Nodes}
	// HashState returns the hash of the node's metadata at a Raft index.
	HashState = Route[StateHashRequest, *StateHash]{"GET", "/v1/local/state-hash", Viewers | Nodes}
	// ProbeSource logs in to another cluster, and returns its id.
	ProbeSource = Route[ImportSource, string]{"POST", "/v1/local/imports/probe", Admins | Nodes}
	// StepGossipKey takes one step of a change of the gossip key.
	StepGossipKey = Route[GossipKey, *GossipKeyState]{"POST", "/v1/local/gossip-key", Admins | Nodes}
	// RunDrill responds first, then injects a fault into the node's process. It returns CodeNotAllowed without
	// --allow-drills, and CodeConflict while another fault is in progress.
	RunDrill = Route[DrillRequest, *DrillResult]{"POST", "/v1/local/drill", Admins}
)

// TopicRequest names a topic.
type TopicRequest struct {
	Topic string `path:"topic" json:"-"`
}

// InTopic returns the topic that the request is about.
func (r TopicRequest) InTopic() string { return r.Topic }

// OfTopic limits a list to one topic, if Topic is not empty.
type OfTopic struct {
	// Topic is the name of a topic.
	Topic string `query:"topic"`
}

// InTopic returns the topic that the request is about; empty for all.
func (r OfTopic) InTopic() string { return r.Topic }

// RangeRequest names a range.
type RangeRequest struct {
	Topic string `path:"topic" json:"-"`
	Range int32  `path:"range" json:"-"`
}

// InTopic returns the topic that the request is about.
func (r RangeRequest) InTopic() string { return r.Topic }

// NodeRequest names a node.
type NodeRequest struct {
	Node string `path:"node" json:"-"`
}
