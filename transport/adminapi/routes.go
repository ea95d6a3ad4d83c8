package adminapi

// The calls of the admin API, with the roles that can make them. Calls under /v1/local concern only the node that
// receives them.
//
// A node that passes a call on uses its own certificate, after it has checked the operator's role. So a call that is
// open to Viewers must never cause a call that is not.
var (
	// A probe on the node's machine may use the node's certificate.
	HealthPage  = Page{"/healthz", Viewers | Nodes}
	ReadyPage   = Page{"/readyz", Viewers | Nodes}
	MetricsPage = Page{"/metrics", Viewers}
	// ProfilesPage shows the command line and details of the memory, which can contain secrets.
	ProfilesPage = Page{"/debug/pprof/", Admins}

	GetStatus = Route[None, *Status]{"GET", "/v1/status", Viewers}

	ListTopics = Route[None, []Topic]{"GET", "/v1/topics", Viewers}
	GetTopic   = Route[TopicRequest, *TopicDetail]{"GET", "/v1/topics/{topic}", Viewers}
	// CreateTopic returns once the metadata has the topic; its ranges get their leaders right after.
	CreateTopic = Route[CreateTopicRequest, *TopicDetail]{"POST", "/v1/topics", Admins}
	// AlterTopic returns once the metadata has the change; the replicas follow.
	AlterTopic  = Route[AlterTopicRequest, *TopicDetail]{"PATCH", "/v1/topics/{topic}", Admins}
	DeleteTopic = Route[TopicRequest, None]{"DELETE", "/v1/topics/{topic}", Admins}
	// ConfigureTopic returns the topic with its new settings.
	ConfigureTopic = Route[ConfigureTopicRequest, *Topic]{"PATCH", "/v1/topics/{topic}/config", Admins}
	// AddRanges returns the topic with its new number of ranges.
	AddRanges = Route[AddRangesRequest, *Topic]{"PATCH", "/v1/topics/{topic}/ranges", Admins}
	// TrimTopic reports for each range whether its records were deleted.
	TrimTopic = Route[TrimRequest, *Trimmed]{"POST", "/v1/topics/{topic}/trim", Admins}
	TrimLocal = Route[LocalTrimRequest, *Trimmed]{"POST", "/v1/local/trim/{topic}", Admins | Nodes}
	// CountLocalUnread returns the records that a trim would take from each group.
	CountLocalUnread = Route[LocalUnreadRequest, map[string]int64]{"GET", "/v1/local/unread/{topic}/{range}",
		Viewers | Nodes}

	// ListTopicUsage is ListTopics with sizes and rates, for which it asks all nodes.
	ListTopicUsage   = Route[None, []TopicUsage]{"GET", "/v1/usage", Viewers}
	GetLocalUsage    = Route[OfTopic, *LocalUsage]{"GET", "/v1/local/usage", Viewers | Nodes}
	ListClients      = Route[ClientsRequest, *Clients]{"GET", "/v1/clients", Viewers}
	ListLocalClients = Route[ClientsRequest, *Clients]{"GET", "/v1/local/clients", Viewers | Nodes}
	// GetLocalLoad returns the last hour of the node's load. It also works while the node is not ready.
	GetLocalLoad = Route[None, *LocalLoad]{"GET", "/v1/local/load", Viewers}

	ListDefaults = Route[None, []Setting]{"GET", "/v1/defaults", Viewers}
	// AlterDefaults returns all defaults after the change.
	AlterDefaults = Route[DefaultsRequest, []Setting]{"PATCH", "/v1/defaults", Admins}

	ListQuotas = Route[None, []Quota]{"GET", "/v1/quotas", Viewers}
	// AlterQuota returns the quota after the change. It has no rate if it was removed.
	AlterQuota = Route[QuotaRequest, *Quota]{"POST", "/v1/quotas", Admins}

	ListLeases = Route[OfTopic, []Lease]{"GET", "/v1/leases", Viewers}
	GetLease   = Route[RangeRequest, *LeaseDetail]{"GET", "/v1/leases/{topic}/{range}", Viewers}
	// ListOutages names the ranges that take no writes. It is much cheaper than ListLeases.
	ListOutages = Route[None, []Outage]{"GET", "/v1/outages", Viewers}
	// GetLeases returns the details of some ranges, in the order of the request. It leaves out those that don't exist.
	GetLeases = Route[LeasesRequest, []*LeaseDetail]{"GET", "/v1/lease-details", Viewers}
	// GetTopicLeases returns the details of every range of a topic.
	GetTopicLeases = Route[TopicRequest, []*LeaseDetail]{"GET", "/v1/leases/{topic}", Viewers}
	// TransferLease returns once the new holder serves, or says why it does not.
	TransferLease = Route[TransferRequest, *LeaseDetail]{"POST", "/v1/leases/{topic}/{range}/transfer", Admins}

	ListSegments      = Route[SegmentsRequest, []Segment]{"GET", "/v1/segments/{topic}/{range}", Viewers}
	ListLocalSegments = Route[RangeRequest, []Segment]{"GET", "/v1/local/segments/{topic}/{range}", Viewers | Nodes}

	// SealRange returns once the sealed segment is committed and catalogued.
	SealRange = Route[SealRequest, *SealResult]{"POST", "/v1/ranges/{topic}/{range}/seal", Admins}
	// RecoverRange returns the plan, Applied if the request was for more than a dry run.
	RecoverRange = Route[RecoverRequest, *RecoverPlan]{"POST", "/v1/ranges/{topic}/{range}/recover", Admins}
	// GetLocalPrefix measures the node's replica for a recovery. It reads the unsealed segments of a lost one.
	GetLocalPrefix = Route[LocalPrefixRequest, *LocalPrefix]{"GET", "/v1/local/prefix/{topic}/{range}", Admins | Nodes}

	// SubmitRepairs returns one job per range: a new job, or the running job for the same range and destination. If no
	// repair is needed, the entry has OutcomeNothingToRepair and no ID.
	SubmitRepairs = Route[RepairRequest, []Repair]{"POST", "/v1/repairs", Admins}
	// ListRepairs returns the jobs that have not ended, or all that are known, newest first.
	ListRepairs = Route[RepairsRequest, []Repair]{"GET", "/v1/repairs", Viewers}
	GetRepair   = Route[RepairID, *Repair]{"GET", "/v1/repairs/{id}", Viewers}
	// CancelRepair returns the updated job. Cancelling a finished job changes nothing.
	CancelRepair = Route[RepairID, *Repair]{"POST", "/v1/repairs/{id}/cancel", Admins}
	// ListPins is for scripts of release 0.1. The list is empty, because a repair holds no segments open: retention
	// waits for it instead.
	ListPins = Route[None, []Pin]{"GET", "/v1/pins", Viewers}

	ListNodes = Route[None, []Node]{"GET", "/v1/nodes", Viewers}
	GetDrain  = Route[NodeRequest, *DrainResult]{"GET", "/v1/nodes/{node}/drain", Viewers}
	DrainNode = Route[DrainRequest, *DrainResult]{"POST", "/v1/nodes/{node}/drain", Admins}
	// RemoveNode refuses while the node has leases or replicas: Removed is then false, and Left lists them.
	RemoveNode    = Route[NodeRequest, *RemoveResult]{"DELETE", "/v1/nodes/{node}", Admins}
	ReplaceNode   = Route[ReplaceRequest, *ReplaceResult]{"POST", "/v1/nodes/{node}/replace", Admins}
	GetSafeToStop = Route[NodeRequest, *SafeToStop]{"GET", "/v1/nodes/{node}/safe-to-stop", Viewers}

	// Pauses of healing and balancing are stored in the metadata, so they survive restarts.
	GetHeal       = Route[None, *HealStatus]{"GET", "/v1/heal", Viewers}
	PauseHeal     = Route[PauseRequest, *HealStatus]{"POST", "/v1/heal/pause", Admins}
	ResumeHeal    = Route[None, *HealStatus]{"POST", "/v1/heal/resume", Admins}
	GetBalance    = Route[None, *BalanceStatus]{"GET", "/v1/balance", Viewers}
	PauseBalance  = Route[PauseRequest, *BalanceStatus]{"POST", "/v1/balance/pause", Admins}
	ResumeBalance = Route[None, *BalanceStatus]{"POST", "/v1/balance/resume", Admins}

	ListGroups = Route[None, []Group]{"GET", "/v1/groups", Viewers}
	// ListTopicGroups lists the groups that read a topic. Their offsets, lag and losses are those in that topic.
	ListTopicGroups = Route[TopicRequest, []Group]{"GET", "/v1/topics/{topic}/groups", Viewers}
	// GetGroup and DeleteGroup have the id as a query parameter, since it may be "..".
	GetGroup         = Route[GroupRequest, *GroupDetail]{"GET", "/v1/group", Viewers}
	DeleteGroup      = Route[GroupRequest, None]{"DELETE", "/v1/group", Admins | Nodes}
	ResetOffsets     = Route[ResetRequest, []OffsetReset]{"POST", "/v1/group/reset", Admins | Nodes}
	ListLocalGroups  = Route[None, []LocalGroup]{"GET", "/v1/local/groups", Viewers | Nodes}
	ListLocalOffsets = Route[LocalOffsetsRequest, []LocalOffset]{"GET", "/v1/local/offsets", Viewers | Nodes}
	// DeleteGroups may be repeated.
	DeleteGroups = Route[DeleteGroupsRequest, GroupDeletions]{"POST", "/v1/groups/delete", Admins | Nodes}
	// DeleteOffsets returns the deleted offsets. After is -1.
	DeleteOffsets  = Route[DeleteOffsetsRequest, []OffsetReset]{"POST", "/v1/group/delete-offsets", Admins | Nodes}
	ConfigureGroup = Route[ConfigureGroupRequest, *GroupSettings]{"POST", "/v1/group/config", Admins}

	ListTransactions = Route[TransactionsRequest, []Transaction]{"GET", "/v1/transactions", Viewers}
	GetTransaction   = Route[TransactionRequest, *TransactionDetail]{"GET", "/v1/transaction", Viewers}
	// AbortTransaction returns the transaction as it was before the abort, or CodeConflict if none is open.
	AbortTransaction = Route[TransactionRequest, *TransactionDetail]{"DELETE", "/v1/transaction", Admins}

	// The calls that change users and ACLs wait a few seconds for every live node to apply the change.
	ListUsers   = Route[None, []User]{"GET", "/v1/users", Viewers}
	CreateUser  = Route[CreateUserRequest, *UserDetail]{"POST", "/v1/users", Admins}
	SetPassword = Route[PasswordRequest, *UserDetail]{"POST", "/v1/user/password", Admins}
	// DeleteUser returns the user with the ACLs that remain.
	DeleteUser = Route[UserRequest, *UserDetail]{"DELETE", "/v1/user", Admins}

	ListACLs     = Route[None, []ACL]{"GET", "/v1/acls", Viewers}
	AddACLs      = Route[ACLsRequest, *ACLChange]{"POST", "/v1/acls", Admins}
	RemoveACLs   = Route[ACLsRequest, *ACLChange]{"POST", "/v1/acls/remove", Admins}
	GetACLStatus = Route[None, *ACLStatus]{"GET", "/v1/acls/status", Viewers}
	SetACLMode   = Route[ACLModeRequest, *ACLStatus]{"POST", "/v1/acls/mode", Admins}
	// ListRefusals returns the recent requests of Kafka clients, on all nodes, that the present ACLs do not allow.
	ListRefusals      = Route[None, *Refusals]{"GET", "/v1/acls/refusals", Viewers}
	ListLocalRefusals = Route[None, *LocalRefusals]{"GET", "/v1/local/refusals", Viewers | Nodes}

	GetBackups = Route[None, *Backups]{"GET", "/v1/backups", Viewers}
	// RequestPoint returns before the point is taken.
	RequestPoint = Route[None, *PointRequested]{"POST", "/v1/backups", Admins}
	// PurgeTopic removes the deleted topics with that name from all backups.
	PurgeTopic = Route[TopicRequest, *Purged]{"DELETE", "/v1/backups/topics/{topic}", Admins}
	CheckStore = Route[None, *StoreCheck]{"POST", "/v1/store/check", Admins}
	ClaimStore = Route[None, *StoreClaim]{"POST", "/v1/store/claim", Admins}

	// BeginRestore returns once the restore has begun. GetRestore and CancelRestore return the running or last one.
	BeginRestore  = Route[RestoreRequest, *RestorePlan]{"POST", "/v1/restore", Admins}
	GetRestore    = Route[None, *Restore]{"GET", "/v1/restore", Viewers}
	CancelRestore = Route[None, *Restore]{"POST", "/v1/restore/cancel", Admins}
	// UndeleteTopic begins a restore, unless the topic is still on the nodes' disks.
	UndeleteTopic = Route[UndeleteRequest, *RestorePlan]{"POST", "/v1/topics/{topic}/undelete", Admins}

	ListImports      = Route[ImportsRequest, *Imports]{"GET", "/v1/imports", Viewers}
	ListLocalImports = Route[ImportsRequest, map[string]LocalImport]{"GET", "/v1/local/imports", Viewers | Nodes}
	// StartImport returns before the topics exist. CancelImport returns the names of the topics, which stay closed.
	StartImport  = Route[ImportRequest, *ImportStart]{"POST", "/v1/imports/{name}", Admins}
	CancelImport = Route[ImportName, []string]{"DELETE", "/v1/imports/{name}", Admins}
	// PlanImport changes nothing. It, MoveGroups and FinishImport watch the source for five seconds, and may be repeated.
	PlanImport   = Route[ImportSettings, *ImportPlan]{"POST", "/v1/import-plans", Admins}
	MoveGroups   = Route[MoveGroupsRequest, *ImportMove]{"POST", "/v1/imports/{name}/groups", Admins}
	FinishImport = Route[FinishRequest, *ImportMove]{"POST", "/v1/cutovers", Admins}
	CopyACLs     = Route[CopyRulesRequest, *ImportedRules]{"POST", "/v1/imports/{name}/acls", Admins}
	CopyQuotas   = Route[CopyRulesRequest, *ImportedRules]{"POST", "/v1/imports/{name}/quotas", Admins}
	// ProbeSource logs in to another cluster, and returns its id.
	ProbeSource = Route[ImportSource, string]{"POST", "/v1/local/imports/probe", Admins | Nodes}

	// ScrubRanges and ScrubLocal read replicas and compare them with the catalogue.
	ScrubRanges = ScrubRoute{"/v1/scrub", Admins}
	ScrubLocal  = ScrubRoute{"/v1/local/scrub", Admins | Nodes}

	// ListSetAside checks what the nodes have set aside, and PruneSetAside also deletes all that may go.
	ListSetAside       = Route[SetAsideRequest, *SetAsideList]{"GET", "/v1/aside", Viewers}
	ListLocalSetAside  = Route[SetAsideRequest, []SetAside]{"GET", "/v1/local/aside", Viewers | Nodes}
	PruneSetAside      = Route[SetAsideRequest, *SetAsideList]{"DELETE", "/v1/aside", Admins}
	PruneLocalSetAside = Route[SetAsideRequest, []SetAside]{"DELETE", "/v1/local/aside", Admins | Nodes}

	GetLocal = Route[LocalRequest, *Local]{"GET", "/v1/local", Viewers | Nodes}

	CompareStates = Route[None, *StateHashes]{"GET", "/v1/state-hash", Viewers}
	HashState     = Route[StateHashRequest, *StateHash]{"GET", "/v1/local/state-hash", Viewers | Nodes}

	GetUpgrade = Route[None, *Upgrade]{"GET", "/v1/upgrade", Viewers}
	// FinalizeUpgrade raises the feature level permanently. It returns CodeConflict unless every node is ready for that.
	FinalizeUpgrade = Route[FinalizeRequest, *Upgrade]{"POST", "/v1/upgrade/finalize", Admins}

	// RotateGossipKey may be repeated with the same key until it is done. StepGossipKey takes one step on one node.
	RotateGossipKey = Route[GossipKey, *GossipRotation]{"POST", "/v1/gossip-key", Admins}
	StepGossipKey   = Route[GossipKey, *GossipKeyState]{"POST", "/v1/local/gossip-key", Admins | Nodes}

	// RunDrill responds first, then injects the fault into the node's process. It returns CodeNotAllowed without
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
