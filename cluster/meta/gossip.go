package meta

import (
	"encoding/base64"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/gossip"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
)

// startGossip starts gossip if it is enabled. The caller holds startMu.
func (m *Meta) startGossip() error {
	if m.cfg.GossipBind == "" || m.cfg.Addresses.Gossip == "" {
		return nil
	}
	g, err := gossip.Start(m.ctx, gossip.Config{
		Cluster: m.cfg.Who.Self().Cluster, Self: m.nodeMeta, Bind: m.cfg.GossipBind, Advertise: m.cfg.Addresses.Gossip,
		Keys: m.gossipKeys, Probe: m.cfg.GossipProbe, LookupHost: m.cfg.lookupHost, Log: m.log,
		Seeds: m.addrs.gossipSeeds, Running: m.addrs.runsGossip, Seen: m.addrs.seenInGossip,
	})
	if err != nil {
		return err
	}
	m.gossip.Store(g)
	m.group.Go(g.Run)
	return nil
}

// gossipSeeds returns the gossip addresses of all other known nodes.
func (as *addresses) gossipSeeds() map[vtop.NodeName]string {
	out := map[vtop.NodeName]string{}
	for _, p := range as.known.list() {
		if p.Name != as.name() && p.Addresses.Gossip != "" {
			out[p.Name] = p.Addresses.Gossip
		}
	}
	for n := range as.machine.State().Nodes() {
		if n.Name == as.name() || n.State == fsm.NodeGone {
			delete(out, n.Name)
		} else if a, ok := as.ofNode(n.Name); ok && a.Gossip != "" {
			out[n.Name] = a.Gossip
		}
	}
	return out
}

// runsGossip reports whether a node answers on its peer port, and has already started gossip.
func (as *addresses) runsGossip(name vtop.NodeName) bool {
	at, ok := as.ofNode(name)
	if !ok {
		return false
	}
	resp, err := as.identify(as.ctx, transport.Target{Name: name, Addr: at.Peer})
	return err == nil && resp.GetCaughtUp()
}

func (pr *process) nodeMeta() gossip.NodeMeta {
	self := pr.cfg.Who.Self()
	return gossip.NodeMeta{
		Name: self.Name, Storage: self.Storage, Incarnation: self.Incarnation,
		ServerID: string(pr.db().ServerID), Peer: pr.cfg.Addresses.Peer,
	}
}

// seenInGossip has the address of a member checked, if the member is in the Raft configuration.
func (as *addresses) seenInGossip(n gossip.NodeMeta) {
	if id := raft.ServerID(n.ServerID); as.isMember(id) {
		as.queueCandidate(candidate{name: n.Name, server: id, addr: n.Peer}, true)
	}
}

// GossipFault is a gossip port that does not answer this node, although the peer port of the same node does.
type GossipFault struct {
	Node    vtop.NodeName
	Address string
	// UDP and TCP say which of the two fail.
	UDP, TCP bool
	// Reason is the last error.
	Reason string
}

// GossipFaults returns the gossip ports that this node can't reach, sorted by node name.
func (m *Meta) GossipFaults() (out []GossipFault) {
	if g := m.gossip.Load(); g != nil {
		for _, f := range g.Faults() {
			out = append(out, GossipFault(f))
		}
	}
	return out
}

// ErrGossipKey: this node can't use the key or take this step. Nothing has changed.
var ErrGossipKey = gossip.ErrKey

// KeyStep is one step of a rotation of the gossip key. All nodes take a step before any node takes the next one,
// so that all nodes can always read each other's messages. Each step can be repeated.
type KeyStep string

// The steps, in their order.
const (
	// KeyAdd makes a node accept the new key.
	KeyAdd = KeyStep(gossip.KeyAdd)
	// KeyUse makes it encrypt with the new key.
	KeyUse = KeyStep(gossip.KeyUse)
	// KeyRetire makes it accept only the new key.
	KeyRetire = KeyStep(gossip.KeyRetire)
)

// KeepsGossipKey reports whether the state directory has the gossip key of a rotation. The node then needs no
// --gossip-key.
func KeepsGossipKey(fsys vfs.FS, stateDir string) bool {
	_, err := fsys.Stat(filepath.Join(stateDir, gossip.KeysFile))
	return err == nil
}

// ChangeGossipKey takes one step of a rotation of the gossip key. The key is in base64. An error that matches
// ErrGossipKey explains why the step is not possible.
func (m *Meta) ChangeGossipKey(step KeyStep, key string) error {
	raw, err := base64.StdEncoding.DecodeString(key)
	if err != nil {
		return fmt.Errorf("%w: want base64: %w", ErrGossipKey, err)
	}
	if err := m.gossipKeys.Change(gossip.KeyStep(step), raw); err != nil {
		return err
	}
	m.log.Info("gossip key changed", "step", string(step), "key_sha256", gossip.Fingerprint(raw))
	return nil
}
