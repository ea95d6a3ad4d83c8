package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// probeTime limits each of the steps of a check.
	probeTime = 12 * time.Second
	// probeName has the time in Unix milliseconds, and a random part.
	probeName = "%d-%016x"
)

// Check tests the store from each node. Each must also have this node's settings, and find an object that it has written.
func (s *Service) Check(ctx context.Context, nodes []vtop.NodeName) *adminapi.StoreCheck {
	out := &adminapi.StoreCheck{Nodes: make([]adminapi.NodeStoreCheck, len(nodes))}
	req := &peerpb.CheckStoreRequest{IntervalMs: s.Interval.Milliseconds(), KeepMs: s.Keep.Milliseconds()}
	if s.Key != nil {
		req.KeyProof = s.Key.Seal(nil, nil, nil, nil)
	}
	shared := s.newProbeKey(s.Clock.Now())
	if s.inspect(ctx, shared, out) {
		req.SharedKey = shared
	}
	parallel.For(len(nodes), len(nodes), func(i int) {
		out.Nodes[i] = adminapi.NodeStoreCheck{Node: string(nodes[i]), Error: s.checkOn(ctx, nodes[i], req)}
	})
	// After a failure, a sweep deletes the object.
	if req.SharedKey != "" &&
		errors.Is(limited(ctx, func(ctx context.Context) error { return s.Store.Delete(ctx, shared) }), objstore.ErrLocked) {
		out.Unchecked = append(out.Unchecked, "the right to delete, because the bucket locks new objects")
		out.Notes = append(out.Notes, "expired points and purged records stay in the store until their locks end")
	}
	return out
}

func (s *Service) checkOn(ctx context.Context, node vtop.NodeName, req *peerpb.CheckStoreRequest) (failure string) {
	if node == s.Self {
		return textOf(s.probe(ctx, req.GetSharedKey()))
	}
	ctx, cancel := context.WithTimeout(ctx, 2*probeTime)
	defer cancel()
	resp, err := transport.CheckStore.Call(ctx, s.Peers, node, req)
	return cmp.Or(textOf(err), resp.GetFailure())
}

// handleCheck answers transport.CheckStore.
func (s *Service) handleCheck(ctx context.Context, from transport.Caller,
	req *peerpb.CheckStoreRequest) (*peerpb.CheckStoreResponse, error) {
	err := s.probe(ctx, req.GetSharedKey())
	if flags := s.differingFlags(req); err == nil && len(flags) > 0 {
		err = fmt.Errorf("it differs from node %s in %s: all nodes need the same", from.Name, strings.Join(flags, " and "))
	}
	return &peerpb.CheckStoreResponse{Failure: textOf(err)}, nil
}

func (s *Config) differingFlags(req *peerpb.CheckStoreRequest) (flags []string) {
	sameKey := len(req.GetKeyProof()) == 0
	if s.Key != nil {
		_, err := s.Key.Open(nil, nil, req.GetKeyProof(), nil)
		sameKey = err == nil
	}
	if req.GetIntervalMs() != s.Interval.Milliseconds() {
		flags = append(flags, "--backup-interval")
	}
	if req.GetKeepMs() != s.Keep.Milliseconds() {
		flags = append(flags, "--backup-keep")
	}
	if !sameKey {
		flags = append(flags, "--backup-key-file")
	}
	return flags
}

// textOf returns an error as a valid text of limited length, which is empty for nil.
func textOf(err error) string {
	if err == nil {
		return ""
	}
	return fsm.Clip(err.Error())
}

func limited(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, probeTime, fmt.Errorf("no answer of the store within %s", probeTime))
	defer cancel()
	return step(ctx)
}

func (c *Config) probeFolder() string { return c.Cluster().String() + "/checks" }

func (c *Config) newProbeKey(at time.Time) string {
	return c.probeFolder() + "/" + fmt.Sprintf(probeName, at.UnixMilli(), rand.Uint64())
}

// probe writes, reads, lists and deletes an object. It compares that with the object shared, unless its key is empty.
func (s *Service) probe(ctx context.Context, shared string) error {
	if s.Store == nil {
		return errNoStore
	}
	if s.CheckPlace != nil {
		if err := s.CheckPlace(); err != nil {
			return err
		}
	}
	return limited(ctx, func(ctx context.Context) error {
		own := s.newProbeKey(s.Clock.Now())
		hasShared, err := s.listsProbe(ctx, shared)
		if err == nil {
			err = archive.WriteAndCompare(ctx, s.Store, own, []byte(own))
		}
		if err != nil {
			return err
		}
		listed, err := s.listsProbe(ctx, own)
		switch {
		case err != nil:
		case !listed:
			err = fmt.Errorf("the store does not list the new object %s", own)
		case shared != "" && !hasShared:
			err = s.notShared()
		case shared != "":
			err = s.compareEncryption(ctx, own, shared)
		}
		return cmp.Or(err, s.deleteProbe(ctx, own))
	})
}

func (c *Config) listsProbe(ctx context.Context, key string) (listed bool, _ error) {
	err := c.Store.List(ctx, c.probeFolder(), func(e objstore.Entry) { listed = listed || e.Key == key && !e.Unfinished })
	return listed, err
}

// compareEncryption finds nodes whose settings differ, through their effect on two objects.
func (c *Config) compareEncryption(ctx context.Context, own, shared string) error {
	here, there := objstore.Inspection{Store: c.Store}, objstore.Inspection{Store: c.Store}
	if err := cmp.Or(here.Sample(ctx, own), there.Sample(ctx, shared)); err != nil || here.Encryption == there.Encryption {
		return err
	}
	return fmt.Errorf("its objects have the encryption %q, and those of another node %q: all nodes need the same "+
		"--store-encryption and --store-kms-key", here.Encryption, there.Encryption)
}

// deleteProbe accepts a lock, which Check reports.
func (c *Config) deleteProbe(ctx context.Context, key string) error {
	if err := c.Store.Delete(ctx, key); errors.Is(err, objstore.ErrLocked) {
		return nil
	} else if err != nil {
		return err
	}
	if listed, err := c.listsProbe(ctx, key); err != nil || !listed {
		return err
	}
	return stillListed(key)
}

// deleteOldProbes deletes what interrupted checks have left, and what was locked then.
func (c *Config) deleteOldProbes(ctx context.Context, now time.Time) error {
	d, err := sweepWhere(ctx, c.Store, c.probeFolder(), func(key string) bool {
		var at int64
		var random uint64
		_, _ = fmt.Sscanf(path.Base(key), probeName, &at, &random) // an error makes the comparison fail
		return path.Base(key) == fmt.Sprintf(probeName, at, random) && now.Sub(time.UnixMilli(at)) > 10*probeTime
	})
	return cmp.Or(err, d.failure)
}
