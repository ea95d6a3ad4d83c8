package meta

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
)

// A node starts before the name service knows its new address. It listens on 127.0.0.1, and nothing listens on its old
// address.
func TestGossip_FollowsTheNodesOwnName(t *testing.T) {
	t.Parallel()
	for name, old := range map[string][]string{"the name has the old address": {"127.0.0.2"}, "it has none": nil} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2, "a", "b")
			a, b := w.box("a"), w.box("b")
			var updated atomic.Bool
			w.gossip, w.tune = true, func(cfg *Config) {
				cfg.lookupHost = func(context.Context, string) ([]string, error) {
					switch {
					case updated.Load() || cfg.Who.Self().Name != "a":
						return []string{"127.0.0.1"}, nil
					case old == nil:
						return nil, errors.New("no such host")
					}
					return old, nil
				}
			}
			w.startAll("a", "b")
			w.joined("a", "b")
			faults := func() int { return len(a.meta.GossipFaults()) + len(b.meta.GossipFaults()) }
			w.until("a fault to be reported", func() bool { return faults() > 0 })
			updated.Store(true)
			w.until("both nodes to gossip without faults", func() bool {
				return faults() == 0 && a.meta.Stats()["gossip_members"] == "2" && b.meta.Stats()["gossip_members"] == "2"
			})
		})
	}
}
