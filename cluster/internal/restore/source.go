package restore

import (
	"cmp"
	"sync"

	"github.com/vtop-log/vtop/internal/objstore"
)

// source is the last store that was opened, so that all downloads share its connections.
type source struct {
	mu    sync.Mutex
	url   string
	store objstore.Store
}

// open returns the store at a URL, which the node reads with its own credentials.
func (s *Service) open(url string) (objstore.Store, error) {
	if url == s.URL && s.Store != nil {
		return s.Store, nil
	}
	if s.Open == nil || url == "" {
		return nil, refusef("node %s has no store %s: name the one with the backups with --from", s.Self,
			cmp.Or(url, "of its own"))
	}
	s.source.mu.Lock()
	defer s.source.mu.Unlock()
	if s.source.url != url {
		store, err := s.Open(url)
		if err != nil {
			return nil, refusef("node %s reads the store with the settings of its vtopd: %w", s.Self, err)
		}
		s.source.url, s.source.store = url, store
	}
	return s.source.store, nil
}
