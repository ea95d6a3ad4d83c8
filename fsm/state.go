package fsm

import (
	"fmt"
	"sync"

	"github.com/vtop-log/vtop"
)

// State is the complete replicated state after one entry of the log. A published State and everything reachable from
// it never changes: any number of goroutines may read it without a lock, for any time. The next State shares
// everything that has not changed.
//
// It has only what was committed. It does not know which nodes are alive, or what is on this node's disk.
type State struct {
	index uint64
	// routingIndex is not saved, so it may differ between nodes. No command may read it.
	routingIndex uint64

	// One field for each entry of domains.
	clusterValues
	nodes tree[*Node]
	topicTables
	rangeTables
	segments tree[*Segment]
	repairTables
	groups       groupTables
	groupConfigs groupConfigTable
	quotas       tree[ClientQuota]
	access       *Access
	txns         transactionTables
	backups      *Backups
	restoreTables
	hiddenTables
	tiered  tree[*TieredSegment]
	imports treeMap[string, *Import]
	moves   moveTable
	shares  shareTable

	// forkMu is only for fork: copying a tree changes a mark in it that readers never use.
	forkMu sync.Mutex
}

// domain is one kind of object in a State, or a few that belong together. Its file has the types, the readers and the
// invariants; quotas.go is a small example. A new domain needs that file, a field in State, and an entry in domains.
type domain struct {
	// create sets the domain's field in an empty state.
	create func(s *State)
	// fork sets the domain's field in to, so that changing it does not change from.
	fork func(from, to *State)
	// check returns the first violated invariant. It may rely on the invariants of the domains before it.
	check   func(s *State) error
	records []recordKind
}

var domains = []domain{
	clusterDomain, nodeDomain, topicDomain, rangeDomain, catalogueDomain, repairDomain, groupDomain, groupConfigDomain,
	quotaDomain, accessDomain, transactionDomain, backupDomain, restoreDomain, hiddenDomain, tierDomain, importDomain,
	moveDomain, shareDomain,
}

// NewState returns an empty state.
func NewState() *State {
	s := &State{}
	for _, d := range domains {
		d.create(s)
	}
	return s
}

// fork returns a copy that may be changed until it is published. It costs a few words, regardless of the size of the
// state.
func (s *State) fork() *State {
	s.forkMu.Lock()
	defer s.forkMu.Unlock()
	next := &State{index: s.index, routingIndex: s.routingIndex}
	for _, d := range domains {
		d.fork(s, next)
	}
	return next
}

// Check checks the whole state and returns the first violated invariant, or nil. The numbers are those of
// docs/internals/protocol.md. Tests call it after every command; Load calls it on the state that it has read.
func (s *State) Check() error {
	for _, d := range domains {
		if err := d.check(s); err != nil {
			return fmt.Errorf("state at index %d: %w", s.index, err)
		}
	}
	return nil
}

// Index is the Raft index of the last command applied; 0 before the first. Raft's own entries (barriers, no-ops,
// configurations) do not count, so compare it only with the Index of another State or Outcome.
func (s *State) Index() uint64 { return s.index }

// RoutingIndex rises when a node changes or a topic is deleted. The routing of a topic is unchanged as long as this
// index and its TopicRoutingIndex are. Compare them only between states of one Machine.
func (s *State) RoutingIndex() uint64 { return s.routingIndex }

func compareUUID(a, b vtop.UUID) int { return vtop.Range{Topic: a}.Compare(vtop.Range{Topic: b}) }

// nameOf returns the name of a value of an enumeration that starts at 1.
func nameOf[T ~uint8](v T, names []string) string {
	if v == 0 || int(v) >= len(names) {
		return "unknown"
	}
	return names[v]
}
