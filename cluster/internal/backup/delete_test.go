package backup

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/vtop-log/vtop/internal/objstore"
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
func TestDeleteWhere_TriesFewLockedObjectsAndFindsAllOthers(t *testing.T) {
	const held, free, young = 200, 100, 8640
	s := &lockingStore{locked: map[string]bool{}}
	for i := range held + free + young {
		s.locked[fmt.Sprintf("%05d", i)] = i < held || i >= held+free
	}
	for sweeps := 0; len(s.locked) > held+young; sweeps++ {
		s.requests = 0
		d, err := deleteWhere(t.Context(), s, "", func(string) bool { return true })
		if err != nil || d.failure != nil || len(d.left) != len(s.locked) || s.requests > young/10 || sweeps > 2000 {
			t.Fatalf("sweep %d makes %d requests, and leaves %d of %d objects: %v, %v", sweeps, s.requests, len(d.left),
				len(s.locked), err, d.failure)
		}
	}
}
