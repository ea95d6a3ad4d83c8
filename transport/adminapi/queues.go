package adminapi

import "time"

// KindShare is the Group.Kind of a share group, which reads its topics as queues.
const KindShare = "share"

// Unfinished describes the record at the GroupOffset.Offset of a share group, which is its oldest unfinished one.
type Unfinished struct {
	// Time is the record's timestamp, if the leader could read it. For a tiered record, it is when its segment was
	// sealed.
	Time time.Time `json:"time,omitzero"`
	// Deliveries includes the one to Member, which holds the record until LockEnds. Member is empty if none does.
	Deliveries int16     `json:"deliveries"`
	Member     string    `json:"member,omitempty"`
	LockEnds   time.Time `json:"lock_ends,omitzero"`
	// DeadLetter says that the record is given up, and that its letter is not written yet.
	DeadLetter bool `json:"dead_letter,omitempty"`
	// InProgress counts all records of the range that members hold.
	InProgress int64 `json:"in_progress"`
}

// LocalUnfinished is an Unfinished as the leader of its range reports it.
type LocalUnfinished struct {
	Unfinished
	Range  string `json:"range"`
	Offset int64  `json:"offset"`
}

// Values of GivenUpSpan.Cause. CauseMixed stands for both others.
const (
	CauseRejected      = "rejected"
	CauseDeliveryLimit = "delivery_limit"
	CauseMixed         = "mixed"
)

// GivenUpSpan says that a share group has given up records at the offsets in [From, To) without a dead letter.
type GivenUpSpan struct {
	Topic string `json:"topic"`
	Range int32  `json:"range"`
	From  int64  `json:"from"`
	To    int64  `json:"to"`
	// Records is less than To - From in a span that sums up older ones. It is an upper bound if a part of such a span
	// has been deleted.
	Records int64 `json:"records"`
	// Cause is rejected, delivery_limit or mixed.
	Cause string `json:"cause"`
}

// ConfigureGroupRequest changes all given settings of a group id, or none. The group need not exist.
type ConfigureGroupRequest struct {
	// Group is the group id.
	Group string `json:"group"`
	// Set has the new values, under Kafka's names, such as share.auto.offset.reset.
	Set map[string]string `json:"set,omitempty"`
	// Delete lists the settings to reset to their defaults.
	Delete []string `json:"delete,omitempty"`
}

func (req *ConfigureGroupRequest) check() error { return (&GroupRequest{ID: req.Group}).check() }

// GroupSettings are the settings of a group id that differ from their defaults.
type GroupSettings struct {
	Group  string            `json:"group"`
	Config map[string]string `json:"config"`
	// Notes say which of the changes have no effect now.
	Notes []string `json:"notes,omitempty"`
}
