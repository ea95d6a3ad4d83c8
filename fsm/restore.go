package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// RestoreStep is how far a restore has come.
type RestoreStep uint8

const (
	// RestoreCopying: the nodes copy segments from the store to their staging areas. Nothing is visible yet.
	RestoreCopying RestoreStep = iota + 1
	// RestoreCreating: all nodes have their segments, and the Raft leader creates the topics.
	RestoreCreating
	// RestoreAdopting: the nodes turn their staging areas into replicas.
	RestoreAdopting
	// RestoreOwning: the topics serve, and the Raft leader copies their tiered objects to the cluster's own store.
	RestoreOwning
	// RestoreEnded: the restore has succeeded, unless it has a Failure.
	RestoreEnded
)

var restoreStepNames = []string{
	RestoreCopying: "copying", RestoreCreating: "creating", RestoreAdopting: "adopting", RestoreOwning: "owning",
	RestoreEnded: "ended",
}

// String returns the name that operators see.
func (r RestoreStep) String() string { return nameOf(r, restoreStepNames) }

// Restore is the cluster's running or last restore. The zero value means that it never had one.
type Restore struct {
	// ID is random.
	ID uint64 `cbor:"1,keyasint,omitempty"`
	// Store is the URL of the store, without secrets. Key names the point in it.
	Store string `cbor:"2,keyasint,omitempty"`
	Key   string `cbor:"3,keyasint,omitempty"`
	// Topics are in order of their ids.
	Topics []RestoredTopic `cbor:"4,keyasint,omitempty"`
	// Groups restores the committed offsets of the topics. Settings restores users, ACLs, quotas and group settings.
	Groups   bool `cbor:"5,keyasint,omitempty"`
	Settings bool `cbor:"6,keyasint,omitempty"`
	// Nodes are the nodes that get replicas.
	Nodes   []RestoreNode `cbor:"7,keyasint,omitempty"`
	Step    RestoreStep   `cbor:"8,keyasint,omitempty"`
	Failure string        `cbor:"9,keyasint,omitempty"`
	// At is when it began, in Unix milliseconds.
	At int64 `cbor:"10,keyasint,omitempty"`
	// Tier is the progress of the step RestoreOwning.
	Tier TierProgress `cbor:"11,keyasint,omitempty"`
}

// RestoredTopic is one topic of a restore.
type RestoredTopic struct {
	// Source is the topic's id in the point. ID and Name are those that it gets.
	Source vtop.TopicID `cbor:"1,keyasint,omitempty"`
	ID     vtop.TopicID `cbor:"2,keyasint,omitempty"`
	Name   string       `cbor:"3,keyasint,omitempty"`
	// Ranges lists for each range the nodes of its voters. It is dropped when all nodes have their replicas.
	Ranges [][]vtop.NodeName `cbor:"4,keyasint,omitempty"`
	// Tiered is the Raft index at which it was created, if it had tiered segments. Their keys have that index.
	Tiered uint64 `cbor:"5,keyasint,omitempty"`
}

// RestoreNode is the progress of one node.
type RestoreNode struct {
	Name vtop.NodeName `cbor:"1,keyasint,omitempty"`
	// Bytes of Total are copied.
	Bytes int64 `cbor:"2,keyasint,omitempty"`
	Total int64 `cbor:"3,keyasint,omitempty"`
	// Done is the last step that the node has completed, or 0.
	Done RestoreStep `cbor:"4,keyasint,omitempty"`
	// Waiting is the error after which the node is trying again.
	Waiting string `cbor:"5,keyasint,omitempty"`
}

// TierProgress says that Bytes of Total are copied. Waiting is the error after which the Raft leader is trying again.
type TierProgress struct {
	Bytes   int64  `cbor:"1,keyasint,omitempty"`
	Total   int64  `cbor:"2,keyasint,omitempty"`
	Done    bool   `cbor:"3,keyasint,omitempty"`
	Waiting string `cbor:"4,keyasint,omitempty"`
}

// Restore returns the running or last restore. The slices are shared: do not write to them.
func (s *State) Restore() Restore { return s.restore }

// Running reports whether the restore has begun and not ended.
func (r Restore) Running() bool { return r.ID != 0 && r.Step != RestoreEnded }

// reserves reports whether the restore is about to create a topic with the name, and another id.
func (r Restore) reserves(name string, id vtop.TopicID) bool {
	return r.Running() && r.Step <= RestoreCreating &&
		slices.ContainsFunc(r.Topics, func(t RestoredTopic) bool { return t.Name == name && t.ID != id })
}

// Node finds the progress of a node.
func (r Restore) Node(name vtop.NodeName) (RestoreNode, bool) {
	i := slices.IndexFunc(r.Nodes, func(n RestoreNode) bool { return n.Name == name })
	if i < 0 {
		return RestoreNode{}, false
	}
	return r.Nodes[i], true
}

// Restoring reports whether the running restore has yet to give the node its replica of a range.
func (s *State) Restoring(id vtop.Range, node vtop.NodeName) bool {
	r := &s.restore
	if !r.Running() {
		return false
	}
	i, found := slices.BinarySearchFunc(r.Topics, id.Topic,
		func(t RestoredTopic, id vtop.TopicID) int { return compareUUID(t.ID, id) })
	if !found || int(id.Index) >= len(r.Topics[i].Ranges) || !slices.Contains(r.Topics[i].Ranges[id.Index], node) {
		return false
	}
	progress, _ := r.Node(node)
	return progress.Done < RestoreAdopting
}

// borrows reports whether a topic exists that the restore has created with tiered segments.
func (s *State) borrows(r Restore) bool {
	return slices.ContainsFunc(r.Topics, func(t RestoredTopic) bool {
		_, exists := s.Topic(t.ID)
		return exists && t.Tiered != 0
	})
}

// putRestore stores the restore, after moving it past the steps that all nodes have completed.
func (d *draft) putRestore(r Restore) {
	allDone := !slices.ContainsFunc(r.Nodes, func(n RestoreNode) bool { return n.Done < r.Step })
	if allDone && (r.Step == RestoreCopying || r.Step == RestoreAdopting) {
		r.Step++
	}
	borrowed := slices.ContainsFunc(r.Topics, func(t RestoredTopic) bool { return t.Tiered != 0 })
	if r.Step == RestoreOwning && (!borrowed || r.Tier.Done) {
		r.Step = RestoreEnded
	}
	if r.Step >= RestoreOwning && d.s.restore.Step != r.Step {
		r.Topics = slices.Clone(r.Topics)
		for i := range r.Topics {
			r.Topics[i].Ranges = nil
		}
		d.repairs, d.nodes = true, true // the nodes check their staging areas and their replicas
	}
	d.s.restore, d.backups = r, true
}

// runningRestore finds the running restore, which must have the given id.
func (d *draft) runningRestore(id uint64) (Restore, *Refusal) {
	if r := d.s.restore; r.ID == id && r.Running() {
		return r, nil
	}
	return Restore{}, refusef(CodeStaleStep, "restore %x is not running", id)
}
