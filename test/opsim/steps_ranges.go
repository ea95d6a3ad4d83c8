package opsim

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// loseReplica deletes the only replica of a topic, and runs range recover --empty. The tiered records must stay.
func (s *site) loseReplica() error {
	t := s.liveTopic()
	if t == nil || len(t.records) == 0 {
		return errSkipped
	}
	s.world.counts["a range is recovered empty"]++
	return s.recoverRange(t, true, func() error {
		return os.RemoveAll(layout.RangePath(recordsDir(s.dir), t.rangeID()))
	})
}

// loseLastRecords writes to a topic, puts the replica from before that back, and recovers the range from it. In a
// larger cluster, that would be the replica of a follower that lags.
func (s *site) loseLastRecords() error {
	t := s.liveTopic()
	if t == nil {
		return errSkipped
	}
	if err := s.write(t); err != nil { // a replica without records cannot be kept
		return err
	}
	s.note("copy the replica of " + t.name)
	older, err := s.takeSnapshot()
	if err != nil {
		return err
	}
	for _, p := range s.model.open() {
		if len(p.written) == 1 && p.written[t.number] && s.chance(2) {
			if err := s.end(p); err != nil {
				return err
			}
		}
	}
	if err := inOrder(func() error { return s.write(t) }, s.backUp); err != nil {
		return err
	}
	s.world.counts["a range is recovered from its replica"]++
	return s.recoverRange(t, false, func() error { return replaceRecords(older.dir, s.dir) })
}

// recoverRange stops the cluster to damage the replica of a topic, and then runs range recover.
func (s *site) recoverRange(t *topic, empty bool, damage func() error) error {
	markers, err := s.node.markers(t.rangeID())
	if err != nil {
		return err
	}
	before, _ := s.node.State().Range(t.rangeID())
	s.note(fmt.Sprintf("range recover %s (--empty: %t)", t.name, empty))
	if err := s.whileStopped(damage); err != nil {
		return err
	}
	var plan *adminapi.RecoverPlan
	if err := await("recover the range", func() (err error) {
		plan, err = call(s.node, adminapi.RecoverRange, t.name,
			adminapi.RecoverRequest{From: nodeName, Empty: empty, AcceptDataLoss: true})
		return err
	}); err != nil {
		return err
	}
	t.lose(max(before.LogStart, vtop.Offset(plan.Lost[0].From)), markers)
	s.noteAborts(t)
	return s.restartProducersOf(t)
}

// restartProducersOf restarts the producers that have written to a topic, because it may have lost their last batches.
func (s *site) restartProducersOf(t *topic) error {
	for _, p := range s.model.producers {
		if p.sequences[t.id] == 0 {
			continue
		}
		s.model.fence(p)
		if err := s.node.initProducer(p); err != nil {
			return err
		}
	}
	return nil
}

func recordsDir(dataDir string) string { return filepath.Join(dataDir, "store") }

// replaceRecords gives a data directory the replicas and journals of another one. It keeps its metadata and identity.
func replaceRecords(from, to string) error {
	identity := filepath.Join(recordsDir(to), layout.IdentityFile)
	kept, err := os.ReadFile(identity)
	if err != nil {
		return err
	}
	if err := replaceDir(recordsDir(from), recordsDir(to)); err != nil {
		return err
	}
	return os.WriteFile(identity, kept, 0o600)
}
