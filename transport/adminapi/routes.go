package adminapi

// The calls of the admin API. Calls under /v1/local concern only the node that receives them; nodes send them to each
// other.
var (
	GetStatus = Route[None, *Status]{"GET", "/v1/status"}

	ListTopics = Route[None, []Topic]{"GET", "/v1/topics"}
	GetTopic   = Route[TopicRequest, *TopicDetail]{"GET", "/v1/topics/{topic}"}
	// CreateTopic returns once the metadata has the topic; its ranges get their leaders right after.
	CreateTopic = Route[CreateTopicRequest, *TopicDetail]{"POST", "/v1/topics"}
	// AlterTopic returns once the metadata has the change; the replicas follow.
	AlterTopic  = Route[AlterTopicRequest, *TopicDetail]{"PATCH", "/v1/topics/{topic}"}
	DeleteTopic = Route[TopicRequest, None]{"DELETE", "/v1/topics/{topic}"}
	// ConfigureTopic returns the topic with its new settings.
	ConfigureTopic = Route[ConfigureTopicRequest, *Topic]{"PATCH", "/v1/topics/{topic}/config"}

	ListLeases = Route[OfTopic, []Lease]{"GET", "/v1/leases"}
	GetLease   = Route[RangeRequest, *LeaseDetail]{"GET", "/v1/leases/{topic}/{range}"}
	// GetTopicLeases returns the details of every range of a topic.
	GetTopicLeases = Route[TopicRequest, []*LeaseDetail]{"GET", "/v1/leases/{topic}"}
	// TransferLease returns once the new holder serves, or says why it does not.
	TransferLease = Route[TransferRequest, *LeaseDetail]{"POST", "/v1/leases/{topic}/{range}/transfer"}

	ListSegments      = Route[SegmentsRequest, []Segment]{"GET", "/v1/segments/{topic}/{range}"}
	ListLocalSegments = Route[RangeRequest, []Segment]{"GET", "/v1/local/segments/{topic}/{range}"}

	// SealRange returns once the sealed segment is committed and catalogued.
	SealRange = Route[SealRequest, *SealResult]{"POST", "/v1/ranges/{topic}/{range}/seal"}
	// RecoverRange returns the plan, Applied if the request was for more than a dry run.
	RecoverRange = Route[RecoverRequest, *RecoverPlan]{"POST", "/v1/ranges/{topic}/{range}/recover"}

	// SubmitRepairs returns one job per range: a new job, or the running job for the same range and destination. If no
	// repair is needed, the entry has OutcomeNothingToRepair and no ID.
	SubmitRepairs = Route[RepairRequest, []Repair]{"POST", "/v1/repairs"}
	// ListRepairs returns the jobs that have not ended, or all that are known, newest first.
	ListRepairs = Route[RepairsRequest, []Repair]{"GET", "/v1/repairs"}
	GetRepair   = Route[RepairID, *Repair]{"GET", "/v1/repairs/{id}"}
	// CancelRepair returns the updated job. Cancelling a finished job changes nothing.
	CancelRepair = Route[RepairID, *Repair]{"POST", "/v1/repairs/{id}/cancel"}

	ListNodes = Route[None, []Node]{"GET", "/v1/nodes"}
	GetDrain  = Route[NodeRequest, *DrainResult]{"GET", "/v1/nodes/{node}/drain"}
	DrainNode = Route[DrainRequest, *DrainResult]{"POST", "/v1/nodes/{node}/drain"}
	// RemoveNode refuses while the node has leases or replicas: Removed is then false, and Left lists them.
	RemoveNode    = Route[NodeRequest, *RemoveResult]{"DELETE", "/v1/nodes/{node}"}
	ReplaceNode   = Route[ReplaceRequest, *ReplaceResult]{"POST", "/v1/nodes/{node}/replace"}
	GetSafeToStop = Route[NodeRequest, *SafeToStop]{"GET", "/v1/nodes/{node}/safe-to-stop"}

	// Pauses of healing and balancing are stored in the metadata, so they survive restarts.
	GetHeal       = Route[None, *HealStatus]{"GET", "/v1/heal"}
	PauseHeal     = Route[PauseRequest, *HealStatus]{"POST", "/v1/heal/pause"}
	ResumeHeal    = Route[None, *HealStatus]{"POST", "/v1/heal/resume"}
	GetBalance    = Route[None, *BalanceStatus]{"GET", "/v1/balance"}
	PauseBalance  = Route[PauseRequest, *BalanceStatus]{"POST", "/v1/balance/pause"}
	ResumeBalance = Route[None, *BalanceStatus]{"POST", "/v1/balance/resume"}

	ListGroups = Route[None, []Group]{"GET", "/v1/groups"}
	// GetGroup and DeleteGroup have the id as a query parameter, since it may be "..".
	GetGroup         = Route[GroupRequest, *GroupDetail]{"GET", "/v1/group"}
	DeleteGroup      = Route[GroupRequest, None]{"DELETE", "/v1/group"}
	ResetOffsets     = Route[ResetRequest, []OffsetReset]{"POST", "/v1/group/reset"}
	ListLocalGroups  = Route[None, []LocalGroup]{"GET", "/v1/local/groups"}
	ListLocalOffsets = Route[LocalOffsetsRequest, []LocalOffset]{"GET", "/v1/local/offsets"}

	// ScrubRanges and ScrubLocal read replicas and compare them with the catalogue.
	ScrubRanges = ScrubRoute{"/v1/scrub"}
	ScrubLocal  = ScrubRoute{"/v1/local/scrub"}

	GetLocal = Route[LocalRequest, *Local]{"GET", "/v1/local"}

	CompareStates = Route[None, *StateHashes]{"GET", "/v1/state-hash"}
	HashState     = Route[StateHashRequest, *StateHash]{"GET", "/v1/local/state-hash"}

	// RotateGossipKey may be repeated with the same key until it is done. StepGossipKey takes one step on one node.
	RotateGossipKey = Route[GossipKey, *GossipRotation]{"POST", "/v1/gossip-key"}
	StepGossipKey   = Route[GossipKey, *GossipKeyState]{"POST", "/v1/local/gossip-key"}

	// RunDrill responds first, then injects the fault into the node's process. It returns CodeNotAllowed without
	// --allow-drills, and CodeConflict while another fault is in progress.
	RunDrill = Route[DrillRequest, *DrillResult]{"POST", "/v1/local/drill"}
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
