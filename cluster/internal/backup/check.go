package backup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/internal/parallel"
)

// Check tests the store from each node, and returns their errors in order. Each must also find an object that this node
// has written, which shows that all use the same store.
func (s *Service) Check(ctx context.Context, nodes []vtop.NodeName) ([]error, error) {
	if s.store == nil {
		return nil, ErrNoStore
	}
	id := rand.Uint64() | 1
	if err := s.putProbe(ctx, id); err != nil {
		return nil, fmt.Errorf("node %s: %w", s.Self, err)
	}
	errs := make([]error, len(nodes))
	parallel.ForPeers(len(nodes), func(i int) { _, errs[i] = s.send(ctx, nodes[i], &order{Probe: id}) })
	_ = s.store.Delete(ctx, s.probeKey(id)) // each node has reported whether it can delete
	return errs, nil
}

func (s *Service) probeKey(id uint64) string { return fmt.Sprintf("%s/checks/%016x", s.cluster(), id) }

// putProbe stores an object that contains its own key.
func (s *Service) putProbe(ctx context.Context, id uint64) error {
	key := s.probeKey(id)
	return s.store.Put(ctx, key, int64(len(key)), func() io.Reader { return bytes.NewReader([]byte(key)) })
}

// probe writes, reads, lists and deletes an object, and looks for the probe of another node.
func (s *Service) probe(ctx context.Context, other uint64) error {
	id := rand.Uint64()
	key := s.probeKey(id)
	if err := s.putProbe(ctx, id); err != nil {
		return err
	}
	return cmp.Or(s.readProbes(ctx, key, s.probeKey(other)), s.store.Delete(ctx, key))
}

func (s *Service) readProbes(ctx context.Context, own, other string) error {
	body, err := s.store.Get(ctx, own)
	if err != nil {
		return err
	}
	defer body.Close()
	if got, err := io.ReadAll(io.LimitReader(body, 1024)); err != nil || string(got) != own {
		return cmp.Or(err, fmt.Errorf("read %s: the store returned other bytes than were written", own))
	}
	entries, err := s.store.List(ctx, s.cluster().String()+"/checks")
	has := func(key string) bool {
		return slices.ContainsFunc(entries, func(e objstore.Entry) bool { return e.Key == key })
	}
	switch {
	case err != nil:
		return err
	case !has(own):
		return fmt.Errorf("the store does not list the new object %s", own)
	case !has(other):
		return fmt.Errorf("its store %s lacks an object that another node has written: all nodes need the same store", s.URL)
	}
	return nil
}
