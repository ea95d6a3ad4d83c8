package fsm

import (
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/gap"
)

// RestorePlan says what a restore takes from a point, and where it puts the replicas.
type RestorePlan struct {
	// ID is random.
	ID uint64 `cbor:"1,keyasint,omitempty"`
	// Store is the URL of the store. Source is the cluster that has taken the point, which may be this one.
	Store  string         `cbor:"2,keyasint,omitempty"`
	Source vtop.ClusterID `cbor:"3,keyasint,omitempty"`
	Point  Point          `cbor:"4,keyasint,omitempty"`
	// Topics are in order of their ids.
	Topics []RestoreTopic `cbor:"5,keyasint,omitempty"`
	// Cluster adds the defaults, ACLs, quotas and settings of groups. Offsets adds the groups' offsets for the topics, and
	// Users the users.
	Cluster bool `cbor:"6,keyasint,omitempty"`
	Offsets bool `cbor:"7,keyasint,omitempty"`
	Users   bool `cbor:"8,keyasint,omitempty"`
	// Set replaces settings of all the topics.
	Set map[string]string `cbor:"9,keyasint,omitempty"`
	// NextProducerID is above every producer id that the records or their producers can have.
	NextProducerID int64 `cbor:"10,keyasint,omitempty"`
	// Bytes is the size of all replicas. It is for display only.
	Bytes int64 `cbor:"11,keyasint,omitempty"`
	// JoinSlices makes one segment of consecutive small slices. It is a part of the plan, because the feature level can
	// rise during a restore.
	JoinSlices bool `cbor:"12,keyasint,omitempty" since:"joined-slices"`
}

// RestoreTopic is one topic of a restore.
type RestoreTopic struct {
	// From is its id in the point. ID and Name are those that it gets.
	From vtop.TopicID `cbor:"1,keyasint,omitempty"`
	ID   vtop.TopicID `cbor:"2,keyasint,omitempty"`
	Name string       `cbor:"3,keyasint,omitempty"`
	// Ranges and Factor are those of CreateTopic. Ranges is removed when the restore is done.
	Ranges [][]vtop.NodeName `cbor:"4,keyasint,omitempty"`
	Factor int32             `cbor:"5,keyasint,omitempty"`
	// FirstReplica is the id of the first replica in Ranges, and the others follow. BeginRestore sets it.
	FirstReplica vtop.ReplicaID `cbor:"6,keyasint,omitempty"`
	// Gap makes new records begin after a gap, unless the topic is imported.
	Gap bool `cbor:"7,keyasint,omitempty" since:"offset-gaps"`
}

// replicas iterates over the topic's ranges with their replicas.
func (t *RestoreTopic) replicas() iter.Seq2[vtop.Range, []vtop.Replica] {
	return func(yield func(vtop.Range, []vtop.Replica) bool) {
		id := t.FirstReplica
		for i, nodes := range t.Ranges {
			replicas := make([]vtop.Replica, len(nodes))
			for j, node := range nodes {
				replicas[j], id = vtop.Replica{Node: node, ID: id}, id+1
			}
			if !yield(vtop.Range{Topic: t.ID, Index: int32(i)}, replicas) {
				return
			}
		}
	}
}

// Restore is the cluster's running or last restore. Its topics do not exist until one entry creates all of them.
// Section 19 of docs/internals/protocol.md has the rules.
type Restore struct {
	RestorePlan `cbor:"1,keyasint,omitempty"`
	// Copied is the part of Bytes that is on the disks. Waiting says what holds the restore up. Both are for display only.
	Copied  int64  `cbor:"2,keyasint,omitempty"`
	Waiting string `cbor:"3,keyasint,omitempty"`
	// Ended is the Raft index of the end, or 0. Failure is set if the restore has ended without creating anything.
	Ended   uint64 `cbor:"4,keyasint,omitempty"`
	Failure string `cbor:"5,keyasint,omitempty"`
	// StartedAt and EndedAt are for display only: Unix milliseconds.
	StartedAt int64 `cbor:"6,keyasint,omitempty"`
	EndedAt   int64 `cbor:"7,keyasint,omitempty"`
	// Load is that of the LoadRestore commands whose parts the state has.
	Load uint64 `cbor:"8,keyasint,omitempty"`
}

// Running reports whether the restore has not ended. r may be nil.
func (r *Restore) Running() bool { return r != nil && r.Ended == 0 }

// Copies reports whether the restore is running, and writes the replicas of a topic. r may be nil.
func (r *Restore) Copies(topic vtop.TopicID) bool { return r.Running() && r.has(topic) }

// Discarded reports whether the restore has failed, and so the directories of a topic may be deleted. r may be nil.
func (r *Restore) Discarded(topic vtop.TopicID) bool {
	return r != nil && r.Failure != "" && r.has(topic)
}

// ReplicaOn returns the id of a node's replica of a range, and the range's id in the point. The replica id is 0 unless
// the restore is running and has that replica. r may be nil.
func (r *Restore) ReplicaOn(id vtop.Range, node vtop.NodeName) (from vtop.Range, replica vtop.ReplicaID) {
	if !r.Copies(id.Topic) {
		return from, 0
	}
	i, _ := r.find(id.Topic)
	t := &r.Topics[i]
	if id.Index < 0 || int(id.Index) >= len(t.Ranges) || !slices.Contains(t.Ranges[id.Index], node) {
		return from, 0
	}
	before := slices.Index(t.Ranges[id.Index], node)
	for _, nodes := range t.Ranges[:id.Index] {
		before += len(nodes)
	}
	return vtop.Range{Topic: t.From, Index: id.Index}, t.FirstReplica + vtop.ReplicaID(before)
}

func (r *Restore) has(topic vtop.TopicID) bool {
	_, found := r.find(topic)
	return found
}

func (r *Restore) find(topic vtop.TopicID) (position int, found bool) {
	return slices.BinarySearchFunc(r.Topics, topic,
		func(t RestoreTopic, id vtop.TopicID) int { return compareUUID(t.ID, id) })
}

// RestorePart is a part of the metadata of a point, with the new ids of its topics.
type RestorePart struct {
	Topics []RestoredTopic `cbor:"1,keyasint,omitempty"`
	Ranges []RestoredRange `cbor:"2,keyasint,omitempty"`
	// The segments and markers of a range are in order, also across parts. Segment.Epoch and DueMarker.Index are ignored.
	Segments []Segment        `cbor:"3,keyasint,omitempty"`
	Markers  []DueMarker      `cbor:"4,keyasint,omitempty"`
	Offsets  []RestoredOffset `cbor:"5,keyasint,omitempty"`

	Defaults     map[string]string  `cbor:"6,keyasint,omitempty"`
	GroupConfigs []AlterGroupConfig `cbor:"7,keyasint,omitempty"`
	Quotas       []ClientQuota      `cbor:"8,keyasint,omitempty"`
	Users        []User             `cbor:"9,keyasint,omitempty"`
	ACLs         []acl.Entry        `cbor:"10,keyasint,omitempty"`
	ACLMode      acl.Mode           `cbor:"11,keyasint,omitempty"`

	// Tiered get the Raft index of FinishRestore as their Index, so that no earlier sweep finds their copies dead.
	Tiered []TieredSegment `cbor:"12,keyasint,omitempty" since:"tiering"`
	// Shares get that index as their Epoch.
	Shares []ShareProgress `cbor:"13,keyasint,omitempty" since:"share-groups"`
}

// RestoredTopic has the settings of a topic.
type RestoredTopic struct {
	ID     vtop.TopicID      `cbor:"1,keyasint,omitempty"`
	Config map[string]string `cbor:"2,keyasint,omitempty"`
	// Source keeps an imported topic closed. Its import is ignored.
	Source *TopicSource `cbor:"3,keyasint,omitempty" since:"imports"`
}

// RestoredRange has the fields of a Range that its segments don't imply.
type RestoredRange struct {
	ID       vtop.Range         `cbor:"1,keyasint,omitempty"`
	LogStart vtop.Offset        `cbor:"2,keyasint,omitempty"`
	Epochs   vtop.EpochTable    `cbor:"3,keyasint,omitempty"`
	Progress CompactionProgress `cbor:"4,keyasint,omitempty"`
	Tier     Tier               `cbor:"5,keyasint,omitempty,omitzero" since:"tiering"`
	Copy     RangeCopy          `cbor:"6,keyasint,omitempty,omitzero" since:"imports"`
	CutOver  RangeCutOver       `cbor:"7,keyasint,omitempty,omitzero" since:"cut-over-points"`
	Gaps     gap.List           `cbor:"8,keyasint,omitempty" since:"offset-gaps"`
}

// RestoredOffset is an offset of a group.
type RestoredOffset struct {
	Group       string `cbor:"1,keyasint,omitempty"`
	GroupOffset `cbor:"2,keyasint,omitempty"`
}

// RestoredEnd returns the offset below which the records are from before a restore or an undelete, or 0. Their
// producers may begin again with any sequence number. The range must have started an epoch since. The result comes from
// the epoch table, so it is exact only above Start: once those records are deleted, it can rise up to Start.
func (r *Range) RestoredEnd() vtop.Offset {
	if r.RestoredEpoch == vtop.NoEpoch {
		return 0
	}
	for _, e := range r.Epochs {
		if e.Epoch > r.RestoredEpoch {
			return e.Start
		}
	}
	return r.Floor
}

// restoreTables is the part of a State for restores.
type restoreTables struct {
	restore *Restore
	// parts are empty unless the restore is running.
	parts []*RestorePart
}

const recordRestore, recordRestorePart = 21, 22

var restoreDomain = domain{
	create: func(*State) {},
	fork:   func(from, to *State) { to.restoreTables = from.restoreTables },
	check:  (*State).checkRestore,
	records: []recordKind{
		singleRecord(recordRestore, func(s *State) **Restore { return &s.restore }, "the restore"),
		newRecordKind(recordRestorePart, func(s *State) iter.Seq[*RestorePart] { return slices.Values(s.parts) },
			func(s *State, part *RestorePart) error {
				s.parts = append(s.parts, part)
				return nil
			}),
	},
}

// Restore returns the running or last restore, or nil. It is shared: do not write to it.
func (s *State) Restore() *Restore { return s.restore }

func (s *State) checkRestore() error {
	if !s.restore.Running() {
		if len(s.parts) > 0 {
			return fmt.Errorf("%d parts of a restore exist, but none is running", len(s.parts))
		}
		return nil
	}
	for _, t := range s.restore.Topics {
		_, named := s.TopicByName(t.Name)
		if _, exists := s.Topic(t.ID); exists || named || s.Deleted(t.ID) {
			return fmt.Errorf("topic %q (%s) is being restored, but its name or id is in use", t.Name, t.ID)
		}
	}
	return nil
}

// nameFree refuses a name that a topic has, or that the running restore will give to one.
func (s *State) nameFree(name string) *Refusal {
	if old, ok := s.TopicByName(name); ok {
		return refusef(CodeTopicExists, "topic %q already exists with id %s", name, old.ID)
	}
	if s.restore.Running() && slices.ContainsFunc(s.restore.Topics, func(t RestoreTopic) bool { return t.Name == name }) {
		return refusef(CodeTopicExists, "topic %q is being restored: see vtopctl restore status", name)
	}
	return nil
}

// whyNotEmpty names something that a restore of the complete cluster would have to overwrite or mix with, or returns
// "". The audit trail, and groups that only wait for their topics, don't count.
func (s *State) whyNotEmpty() string {
	for t := range s.Topics() {
		if t.Name != auditTopic {
			return fmt.Sprintf("the topic %q", t.Name)
		}
	}
	for u := range s.access.Users() {
		return fmt.Sprintf("the user %q", u.Name)
	}
	for group := range s.GroupConfigs() {
		return fmt.Sprintf("settings of the group %q", group)
	}
	switch {
	case s.access.acls.Len() > 0:
		return "ACLs"
	case s.quotas.Len() > 0:
		return "quotas"
	case len(s.defaults) > 0:
		return "cluster defaults"
	}
	return ""
}
