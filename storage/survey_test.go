package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/storage/vfs"
)

// After any crash, the survey matches what the next Open finds, and changes nothing.
func TestTakeSurvey_MatchesOpen(t *testing.T) {
	found := 0
	for seed := range uint64(40) {
		w := newWorld(t, vfs.NewCrashFS(seed), seed)
		if seed%2 == 1 {
			w.opts = append(w.opts, journaling, secondDisk)
		}
		w.transactions = seed%4 >= 2
		w.open()
		for range 40 {
			w.do()
		}
		rng := newRand(seed)
		disk := w.fs.CrashClone(rng, vfs.AnyPolicy(rng))
		ok(t, w.s.Close())
		disk.SetHook(func(op vfs.Op) error {
			if op.Kind.Changes() {
				return fmt.Errorf("the survey writes: %v", op)
			}
			return nil
		})
		survey, err := TakeSurvey(disk, testDir, nil)
		disk.SetHook(nil)
		if err != nil {
			if strings.Contains(err.Error(), "stopped while adopting") {
				continue
			}
			t.Fatalf("seed %d: %v", seed, err)
		}
		if _, err := tryOpen(disk, w.opts...); err == nil {
			t.Fatal("the directory opens while it is surveyed")
		}
		ok(t, survey.Close())
		s, err := tryOpen(disk, w.opts...)
		ok(t, err)
		if id := s.Identity(); id.Storage != survey.Identity.Storage || id.Incarnation != survey.Identity.Incarnation+1 {
			t.Errorf("seed %d: surveyed %+v, opened %+v", seed, survey.Identity, id)
		}
		for _, r := range survey.Replicas {
			l := s.Get(r.Range)
			if l == nil {
				t.Fatalf("seed %d: %s is in the survey but not in the store", seed, r.Range)
			}
			if _, _, runs := l.Position(); l.Info() != r.ReplicaInfo || !slices.Equal(runs, r.Runs) {
				t.Errorf("seed %d:\nsurveyed %+v %v\nopened   %+v %v", seed, r.ReplicaInfo, r.Runs, l.Info(), runs)
			}
			if want := l.Producers(100); !slices.Equal(r.Producers, want) {
				t.Errorf("seed %d: surveyed the producers %+v, opened %+v", seed, r.Producers, want)
			}
			found++
		}
		ok(t, s.Close())
	}
	if found < 20 {
		t.Fatalf("only %d replicas were compared", found)
	}
}
