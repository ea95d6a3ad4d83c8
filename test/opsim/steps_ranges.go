package opsim

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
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
	_, err := s.recoverRange(t, true, func() error {
		return os.RemoveAll(layout.RangePath(recordsDir(s.dir), t.rangeID()))
	})
	return err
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
	_, err = s.recoverRange(t, false, func() error { return replaceRecords(older.dir, s.dir) })
	return err
}

// damageReplica makes the node lose the only replica of a topic, and recovers the range from its valid prefix.
func (s *site) damageReplica() error {
	t := s.liveTopic()
	if t == nil {
		return errSkipped
	}
	if err := s.write(t); err != nil {
		return err
	}
	s.world.counts["a range is recovered from a damaged replica"]++
	before, _ := s.node.State().Range(t.rangeID())
	var intact vtop.Offset
	plan, err := s.recoverRange(t, false, func() (err error) {
		dir := layout.RangePath(recordsDir(s.dir), t.rangeID())
		if intact, err = s.tearLastSegment(dir, before.LogStart); err != nil {
			return err
		}
		return os.Remove(filepath.Join(dir, layout.ReplicaFile)) // damage to a sealed segment alone is only a hole
	})
	if err == nil && vtop.Offset(plan.KeepEnd) != max(intact, before.LogStart) {
		err = fmt.Errorf("the recovery has kept the records below %d, but those below %d are intact", plan.KeepEnd, intact)
	}
	return err
}

// tearLastSegment may end a replica's last segment inside one of its batches from an offset on. It returns the end of
// the intact records.
func (s *site) tearLastSegment(dir string, from vtop.Offset) (intact vtop.Offset, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*"+layout.Log))
	if err != nil || len(files) == 0 {
		return 0, err
	}
	last := files[len(files)-1]
	data, err := os.ReadFile(last)
	intact, _ = layout.ParseFileName(filepath.Base(last), layout.Log)
	for rest := data; err == nil && len(rest) > 0; {
		var b batch.Batch
		if b, rest, err = batch.Parse(rest, 0); err != nil {
			break
		}
		if b.BaseOffset() >= from && s.chance(4) {
			return b.BaseOffset(), os.Truncate(last, int64(len(data)-len(rest)-1))
		}
		intact = b.LastOffset() + 1
	}
	return intact, err
}

// recoverRange stops the cluster to damage the replica of a topic, and then runs range recover.
func (s *site) recoverRange(t *topic, empty bool, damage func() error) (*adminapi.RecoverPlan, error) {
	markers, err := s.node.markers(t.rangeID())
	if err != nil {
		return nil, err
	}
	before, _ := s.node.State().Range(t.rangeID())
	s.note(fmt.Sprintf("range recover %s (--empty: %t)", t.name, empty))
	if err := s.whileStopped(damage); err != nil {
		return nil, err
	}
	var plan *adminapi.RecoverPlan
	if err := await("recover the range", func() (err error) {
		plan, err = call(s.node, adminapi.RecoverRange, t.name,
			adminapi.RecoverRequest{From: nodeName, Empty: empty, AcceptDataLoss: true})
		return err
	}); err != nil {
		return nil, err
	}
	if empty {
		t.lose(max(before.LogStart, vtop.Offset(plan.Lost[0].From)), markers)
	} else {
		t.lose(vtop.Offset(plan.KeepEnd), markers)
	}
	t.noteLoss()
	s.noteAborts(t)
	return plan, s.restartProducersOf(t)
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
