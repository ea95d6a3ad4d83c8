package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
)

// repairTables is the part of a State for repair jobs.
type repairTables struct {
	repairs tree[*RepairJob]
	// repairing and repairsTo are indexes of the active jobs. ended orders the other jobs, so that the oldest can be
	// removed first.
	repairing tree[rangeRepair]
	repairsTo tree[nodeRepair]
	ended     tree[endedRepair]
}

const recordRepair = 7

var repairDomain = domain{
	create: func(s *State) {
		s.repairTables = repairTables{
			repairs:   newTree(func(a, b *RepairJob) bool { return a.ID < b.ID }),
			repairing: newTree(func(a, b rangeRepair) bool { return a.compare(b) < 0 }),
			repairsTo: newTree(func(a, b nodeRepair) bool { return a.compare(b) < 0 }),
			ended:     newTree(func(a, b endedRepair) bool { return a.compare(b) < 0 }),
		}
	},
	fork: func(from, to *State) {
		to.repairTables = repairTables{from.repairs.Copy(), from.repairing.Copy(), from.repairsTo.Copy(), from.ended.Copy()}
	},
	check:   (*State).checkRepairs,
	records: []recordKind{newRecordKind(recordRepair, (*State).Repairs, (*State).loadRepair)},
}

// rangeRepair, nodeRepair and endedRepair are entries of the indexes of repair jobs.
type rangeRepair struct {
	r    vtop.Range
	node vtop.NodeName
	id   RepairID
}

type nodeRepair struct {
	node vtop.NodeName
	id   RepairID
}

type endedRepair struct {
	index uint64
	id    RepairID
}

func (a rangeRepair) compare(b rangeRepair) int {
	return cmp.Or(a.r.Compare(b.r), cmp.Compare(a.node, b.node), cmp.Compare(a.id, b.id))
}

func (a nodeRepair) compare(b nodeRepair) int {
	return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.id, b.id))
}

func (a endedRepair) compare(b endedRepair) int {
	return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.id, b.id))
}

// Repair finds a repair job. It may be active, or one of the MaxEndedRepairs jobs that ended last.
func (s *State) Repair(id RepairID) (*RepairJob, bool) { return s.repairs.Get(&RepairJob{ID: id}) }

// Repairs iterates over all repair jobs by id, including ended ones.
func (s *State) Repairs() iter.Seq[*RepairJob] { return all(s.repairs) }

// ActiveRepairCount is the number of jobs that have not ended.
func (s *State) ActiveRepairCount() int { return s.repairing.Len() }

// ActiveRepair finds the active job that repairs a range on a node; there is at most one.
func (s *State) ActiveRepair(r vtop.Range, destination vtop.NodeName) (job *RepairJob, ok bool) {
	s.repairing.Ascend(rangeRepair{r: r, node: destination}, func(k rangeRepair) bool {
		if k.r == r && k.node == destination {
			job, ok = s.Repair(k.id)
		}
		return false
	})
	return job, ok
}

// ActiveRepairs iterates over the active jobs of a range by destination.
func (s *State) ActiveRepairs(r vtop.Range) iter.Seq[*RepairJob] {
	return func(yield func(*RepairJob) bool) {
		s.repairing.Ascend(rangeRepair{r: r}, func(k rangeRepair) bool {
			if k.r != r {
				return false
			}
			job, ok := s.Repair(k.id)
			return !ok || yield(job)
		})
	}
}

// RepairsTo iterates over the active jobs with the node as destination, oldest first. It uses an index, so its cost
// depends only on the number of these jobs.
func (s *State) RepairsTo(node vtop.NodeName) iter.Seq[*RepairJob] {
	return func(yield func(*RepairJob) bool) {
		s.repairsTo.Ascend(nodeRepair{node: node}, func(k nodeRepair) bool {
			if k.node != node {
				return false
			}
			job, ok := s.Repair(k.id)
			return !ok || yield(job)
		})
	}
}

// setRepair stores a job and updates the indexes.
func (t *repairTables) setRepair(j *RepairJob) {
	t.repairs.Set(j)
	byRange, byNode := rangeRepair{j.Range, j.Destination, j.ID}, nodeRepair{j.Destination, j.ID}
	if j.Active() {
		t.repairing.Set(byRange)
		t.repairsTo.Set(byNode)
		return
	}
	t.repairing.Delete(byRange)
	t.repairsTo.Delete(byNode)
	t.ended.Set(endedRepair{j.Ended, j.ID})
}

func (t *repairTables) loadRepair(j *RepairJob) error {
	if _, twice := t.repairs.Get(j); twice {
		return fmt.Errorf("duplicate repair job %d", j.ID)
	}
	t.setRepair(j)
	return nil
}

// checkRepairs checks that jobs are within their limits, that each active job refers to an existing range and node,
// and that each ended job has an outcome.
func (s *State) checkRepairs() error {
	active, ended := 0, 0
	for j := range s.Repairs() {
		if j.ID < 1 || j.ID > s.lastRepair || j.StepVersion == 0 || j.Attempts < 1 || j.Attempts > MaxRepairAttempts ||
			j.Step > RepairCancelled {
			return fmt.Errorf("repair %d (last id %d): invalid step %d, step version %d or attempts %d", j.ID, s.lastRepair,
				j.Step, j.StepVersion, j.Attempts)
		}
		if len(j.Sources) > MaxRepairSources || len(j.ActiveSources) > MaxRepairSources ||
			len(j.DroppedSources) > MaxRepairSources {
			return fmt.Errorf("I13: repair %d has %d requested, %d active and %d dropped sources", j.ID, len(j.Sources),
				len(j.ActiveSources), len(j.DroppedSources))
		}
		if j.Active() {
			active++
			if err := j.checkActive(s); err != nil {
				return fmt.Errorf("repair %d: %w", j.ID, err)
			}
			continue
		}
		ended++
		if j.Ended == 0 || j.Outcome == OutcomeNone ||
			(j.Step == RepairDone) != (j.Outcome == OutcomeHealthy || j.Outcome == OutcomeGap) ||
			(j.Outcome == OutcomeHealthy) != (j.Step == RepairDone && j.Voter && j.Gap == 0) {
			return fmt.Errorf("I12: repair %d is %s since index %d, which contradicts outcome %d, gap %d, voter %t", j.ID,
				j.Step, j.Ended, j.Outcome, j.Gap, j.Voter)
		}
		if _, ok := s.ended.Get(endedRepair{j.Ended, j.ID}); !ok {
			return fmt.Errorf("repair %d, which ended at index %d, is not in the index of ended repairs", j.ID, j.Ended)
		}
	}
	if active > MaxActiveRepairs || ended > MaxEndedRepairs {
		return fmt.Errorf("I13: %d repairs are active, %d have ended", active, ended)
	}
	if s.repairing.Len() != active || s.repairsTo.Len() != active || s.ended.Len() != ended {
		return fmt.Errorf("%d repairs are active, %d in the index by range, %d by node; %d have ended, %d in their index",
			active, s.repairing.Len(), s.repairsTo.Len(), ended, s.ended.Len())
	}
	return nil
}

func (j *RepairJob) checkActive(s *State) error {
	r, ok := s.Range(j.Range)
	if n, known := s.Node(j.Destination); !ok || !known || n.State == NodeGone {
		return fmt.Errorf("repairs %s on %q, which may be gone: range exists: %t, node exists: %t", s.RangeName(j.Range),
			j.Destination, ok, known)
	}
	if j.Ended != 0 || j.Outcome != OutcomeNone {
		return fmt.Errorf("is active, but ended at index %d with outcome %d", j.Ended, j.Outcome)
	}
	if first, _ := s.ActiveRepair(j.Range, j.Destination); first != j {
		return fmt.Errorf("is not the only active one of %s on %q", s.RangeName(j.Range), j.Destination)
	}
	if _, ok := s.repairsTo.Get(nodeRepair{j.Destination, j.ID}); !ok {
		return fmt.Errorf("is active, but not in the index of %q", j.Destination)
	}
	if !j.Holes && !slices.Contains(r.Target, j.Destination) {
		return fmt.Errorf("is active, but its destination %q is not in the target %v", j.Destination, r.Target)
	}
	if rep, there := r.Replica(j.Replica); j.Replica != 0 && (!there || rep.Node != j.Destination || rep.Lost != "") {
		return fmt.Errorf("I10: repairs replica %d, which does not exist on the destination or is lost: %+v", j.Replica, rep)
	}
	return nil
}
