package backup

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/vtop-log/vtop/internal/service/objstore"
)

// maxOtherStores limits otherStores (I13).
const maxOtherStores = 16

// otherStores has the stores that were opened by URL, so that all downloads from one share its connections.
type otherStores struct {
	mu    sync.Mutex
	byURL map[string]objstore.Store
}

// StoreAt returns the store at a URL, which the node reads with its own credentials. Its own has the empty URL too.
func (s *Service) StoreAt(url string) (objstore.Store, error) {
	if (url == s.URL || url == "") && s.Store != nil {
		return s.Store, nil
	}
	if s.Open == nil || url == "" {
		return nil, fmt.Errorf("node %s has no store %s", s.Self, cmp.Or(url, "of its own"))
	}
	o := &s.others
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byURL[url] == nil {
		store, err := s.Open(url)
		if err != nil {
			return nil, fmt.Errorf("node %s reads the store with the settings of its vtopd: %w", s.Self, err)
		}
		if o.byURL == nil || len(o.byURL) == maxOtherStores {
			o.byURL = map[string]objstore.Store{}
		}
		o.byURL[url] = store
	}
	return o.byURL[url], nil
}
