package backup

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/vtop-log/vtop/internal/service/objstore"
)

// lockingStore lists numbered objects, and refuses to delete some of them.
type lockingStore struct {
	objstore.Store
	mu       sync.Mutex
	locked   map[string]bool
	requests int
}

func (s *lockingStore) List(_ context.Context, _ string, found func(objstore.Entry)) error {
	for key := range s.locked {
		found(objstore.Entry{Key: key})
	}
	return nil
}

func (s *lockingStore) Delete(_ context.Context, key string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests++; s.locked[key] {
		return objstore.ErrLocked
	}
	delete(s.locked, key)
	return nil
}

// The oldest objects have holds, and the youngest a month of retention.
func TestDeleter_FindsTheObjectsBetweenLockedOnes(t *testing.T) {
	const held, young = 300, 8640
	for name, c := range map[string]struct {
		run                   func(context.Context, objstore.Store, string, func(string) bool) (deletion, error)
		free, rounds, refused int
	}{
		"a purge":                   {deleteWhere, 10, 1, held + young},
		"a sweep finds many":        {sweepWhere, 500, 1, young / 10},
		"later sweeps find few too": {sweepWhere, 10, 1000, young / 10},
	} {
		s := &lockingStore{locked: map[string]bool{}}
		for i := range held + c.free + young {
			s.locked[fmt.Sprintf("%05d", i)] = i < held || i >= held+c.free
		}
		for round := 0; len(s.locked) > held+young; round++ {
			s.requests = 0
			d, err := c.run(t.Context(), s, "", func(string) bool { return true })
			if err != nil || d.failure != nil || len(d.left) != len(s.locked) || s.requests-d.Objects > c.refused ||
				round == c.rounds {
				t.Fatalf("%s: round %d makes %d requests, and leaves %d of %d objects: %v, %v", name, round, s.requests,
					len(d.left), len(s.locked), err, d.failure)
			}
		}
	}
}
