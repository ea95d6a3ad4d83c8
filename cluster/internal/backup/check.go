package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/internal/parallel"
)

const (
	// probeTime limits each of the steps of a check.
	probeTime = 12 * time.Second
	// probeName has the time in Unix milliseconds, and a random part.
	probeName = "%d-%016x"
)

// Check tests the store from each node, and returns their failures in order; empty means none. Each node must also
// find an object that this one has written, which shows that all use the same store. rules names the bucket's
// lifecycle rules that would break the backups.
func (s *Service) Check(ctx context.Context, nodes []vtop.NodeName) (failures, rules []string) {
	shared := s.newProbeKey()
	if limited(ctx, func(ctx context.Context) error {
		if err := objstore.PutBytes(ctx, s.Store, shared, []byte(shared)); err != nil {
			return err
		}
		rules = objstore.ExpiringRules(ctx, s.Store, s.cluster().String())
		return nil
	}) != nil {
		shared = "" // this node's probe reports why
	}
	failures = make([]string, len(nodes))
	asking, cancel := context.WithTimeout(ctx, 2*probeTime)
	defer cancel()
	parallel.For(len(nodes), len(nodes), func(i int) {
		_, err := s.send(asking, nodes[i], &order{Probe: shared})
		if answer, ok := errors.AsType[nodeError](err); ok {
			failures[i] = answer.Failure
		} else if err != nil {
			failures[i] = err.Error()
		}
	})
	if shared != "" {
		_ = limited(ctx, func(ctx context.Context) error { return s.Store.Delete(ctx, shared) }) // or a sweep does
	}
	return failures, rules
}

func limited(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, probeTime, fmt.Errorf("no answer of the store within %s", probeTime))
	defer cancel()
	return step(ctx)
}

func (c *Config) probeFolder() string { return c.cluster().String() + "/checks" }

func (c *Config) newProbeKey() string {
	return c.probeFolder() + "/" + fmt.Sprintf(probeName, c.Clock.Now().UnixMilli(), rand.Uint64())
}

// probe writes, reads, lists and deletes an object. The list must also have the key shared, unless that is empty.
func (s *Service) probe(ctx context.Context, shared string) error {
	return limited(ctx, func(ctx context.Context) error {
		own, listed := s.newProbeKey(), archive.Inventory{}
		if err := archive.WriteAndCompare(ctx, s.Store, own, []byte(own)); err != nil {
			return err
		}
		switch err := cmp.Or(s.Store.List(ctx, s.probeFolder(), listed.Add), s.Store.Delete(ctx, own)); {
		case err != nil:
			return err
		case !listed.Has(own):
			return fmt.Errorf("the store does not list the new object %s", own)
		case shared != "" && !listed.Has(shared):
			return fmt.Errorf("its store %s lacks an object that another node has written: all nodes need the same store",
				s.URL)
		}
		return nil
	})
}

// deleteOldProbes deletes what interrupted checks have left.
func (c *Config) deleteOldProbes(ctx context.Context, now time.Time) error {
	_, err := deleteWhere(ctx, c.Store, c.probeFolder(), func(key string) bool {
		var at int64
		var random uint64
		_, _ = fmt.Sscanf(path.Base(key), probeName, &at, &random) // an error makes the comparison fail
		return path.Base(key) == fmt.Sprintf(probeName, at, random) && now.Sub(time.UnixMilli(at)) > 10*probeTime
	})
	return err
}
