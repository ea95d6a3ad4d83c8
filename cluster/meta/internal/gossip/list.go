package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

const (
	// maxEvents limits the events that wait for the loop. More are dropped and counted; the next push/pull
	// repeats their contents.
	maxEvents = 256
	// rejoinMin and rejoinMax are the pauses between attempts to reach nodes that are missing in
	// gossip. The node never stops trying, because after a long partition no other node may be trying any more.
	rejoinMin    = time.Second
	rejoinMax    = 30 * time.Second
	leaveTimeout = 500 * time.Millisecond
	// maxMembers limits the members in gossip, and those that join within a minute. A restarted node is
	// listed twice for a while.
	maxMembers = 2 * fsm.MaxNodes
)

// memberList is one start of memberlist. The label is the cluster id, so that two clusters never merge. The member
// name is unique for each start of each data directory. Otherwise memberlist would refuse a node with a new
// address for as long as it remembers the name, and would not report two nodes with the same name. The real node
// names are in the metadata of the members.
type memberList struct {
	list *memberlist.Memberlist
	log  hclog.Logger
	// lines receives memberlist's log.
	lines *listLog
	self  NodeMeta
	meta  []byte

	events  chan event
	dropped atomic.Uint64

	mu sync.Mutex
	// alive are the members that memberlist has reported, by member name. memberlist's own list can't be used,
	// because memberlist modifies the nodes that it returns.
	alive map[string]NodeMeta
	// addr is this member's address, as memberlist reports it when it starts.
	addr string
	// fresh is the number of members that joined since minute.
	fresh  int
	minute time.Time
}

type event struct {
	meta  NodeMeta
	addr  string
	alive bool
	// conflict: another data directory uses this node's name.
	conflict bool
}

type listConfig struct {
	cluster       vtop.ClusterID
	self          NodeMeta
	bind, adv     string
	keys          *memberlist.Keyring // nil: not encrypted
	probeInterval time.Duration
	log           hclog.Logger
	// transport replaces the sockets in tests.
	transport memberlist.Transport
}

func startList(cfg listConfig) (*memberList, error) {
	raw, err := cfg.self.Encode()
	if err != nil {
		return nil, err
	}
	g := &memberList{log: cfg.log, lines: newListLog(cfg.log), self: cfg.self, meta: raw,
		events: make(chan event, maxEvents), alive: map[string]NodeMeta{}}
	mc := memberlist.DefaultLANConfig()
	mc.Name = cfg.self.member()
	mc.Label = cfg.cluster.String()
	mc.Keyring = cfg.keys
	mc.Delegate, mc.Events, mc.Conflict, mc.Alive = g, g, g, g
	mc.Logger = g.lines.standard()
	mc.LogOutput = nil
	mc.DeadNodeReclaimTime = time.Millisecond // a member may return with another address: see Service.Run
	mc.TCPTimeout = tcpTimeout
	mc.EnableCompression = false // the messages are short, and the screen refuses compressed ones
	if cfg.probeInterval > 0 {
		mc.ProbeInterval, mc.ProbeTimeout = cfg.probeInterval, cfg.probeInterval/2
	}
	if err := setAddress(mc, cfg.bind, cfg.adv); err != nil {
		return nil, err
	}
	if g.list, err = createScreened(mc, cfg.transport); err != nil {
		g.lines.counts.Close()
		return nil, fmt.Errorf("gossip on %s: %w", cfg.bind, err)
	}
	return g, nil
}

// createScreened starts memberlist behind a screen.
func createScreened(mc *memberlist.Config, inner memberlist.Transport) (*memberlist.Memberlist, error) {
	screen, err := newScreen(mc, inner)
	if err != nil {
		return nil, err
	}
	mc.Transport = screen
	list, err := memberlist.Create(mc)
	if err != nil {
		return nil, errors.Join(err, screen.Shutdown())
	}
	return list, nil
}

func setAddress(mc *memberlist.Config, bind, adv string) (err error) {
	if mc.BindAddr, mc.BindPort, err = resolve(bind, "0.0.0.0"); err != nil {
		return fmt.Errorf("gossip address: %w", err)
	}
	if adv == "" {
		mc.AdvertisePort = mc.BindPort
	} else if mc.AdvertiseAddr, mc.AdvertisePort, err = resolve(adv, ""); err != nil {
		return fmt.Errorf("advertised gossip address: %w", err)
	}
	return nil
}

// SplitHostPort returns the host and the numeric port of an address.
func SplitHostPort(addr string) (string, int, error) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("%q: port: %w", addr, err)
	}
	return host, int(port), nil
}

// resolve returns the IP address and the port of host:port. An empty host means defaultHost.
func resolve(addr, defaultHost string) (ip string, port int, err error) {
	host, port, err := SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupHost(ctx, cmp.Or(host, defaultHost))
	if err != nil {
		return "", 0, err
	}
	return ips[0], port, nil
}

// record stores whether a member is alive, and passes an event to the loop. It never blocks, because memberlist
// holds its lock during the call.
func (g *memberList) record(n *memberlist.Node, alive bool) {
	m, err := decodeNodeMeta(n.Meta)
	if err != nil {
		return
	}
	g.mu.Lock()
	if alive {
		g.alive[n.Name] = m
	} else {
		delete(g.alive, n.Name)
	}
	if m == g.self {
		g.addr = n.Address()
	}
	// A member at this node's address ran here before the disk was emptied. The others have not missed it yet.
	conflict := m.Name == g.self.Name && m.Storage != g.self.Storage && n.Address() != g.addr
	g.mu.Unlock()
	if m.Name != g.self.Name || conflict {
		g.send(event{meta: m, addr: n.Address(), alive: alive, conflict: conflict})
	}
}

func (g *memberList) send(e event) {
	select {
	case g.events <- e:
	default:
		g.dropped.Add(1)
	}
}

// NodeMeta implements memberlist.Delegate.
func (g *memberList) NodeMeta(int) []byte { return g.meta }

// NotifyMsg implements memberlist.Delegate. vtop sends no messages over gossip.
func (g *memberList) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (g *memberList) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (g *memberList) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (g *memberList) MergeRemoteState([]byte, bool) {}

// NotifyJoin implements memberlist.EventDelegate.
func (g *memberList) NotifyJoin(n *memberlist.Node) { g.record(n, true) }

// NotifyLeave implements memberlist.EventDelegate.
func (g *memberList) NotifyLeave(n *memberlist.Node) { g.record(n, false) }

// NotifyUpdate implements memberlist.EventDelegate.
func (g *memberList) NotifyUpdate(n *memberlist.Node) { g.record(n, true) }

// NotifyConflict implements memberlist.ConflictDelegate. Two processes have the same data directory and
// incarnation, so the directory was copied while it was in use.
func (g *memberList) NotifyConflict(existing, other *memberlist.Node) {
	if m, err := decodeNodeMeta(other.Meta); err == nil {
		g.send(event{meta: m, addr: other.Address() + " and " + existing.Address(), alive: true, conflict: true})
	}
}

// NotifyAlive implements memberlist.AliveDelegate. It refuses members without valid metadata, and more members
// than a cluster can have: if gossip is not encrypted, anyone can invent members.
func (g *memberList) NotifyAlive(n *memberlist.Node) error {
	m, err := decodeNodeMeta(n.Meta)
	if err != nil {
		return err
	}
	if n.Name != m.member() {
		return fmt.Errorf("gossip: member %q describes itself as %q", n.Name, m.member())
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.alive[n.Name]; known || m == g.self {
		return nil
	}
	if now := time.Now(); now.Sub(g.minute) >= time.Minute {
		g.minute, g.fresh = now, 0
	}
	if g.fresh >= maxMembers || len(g.alive) >= maxMembers {
		return fmt.Errorf("gossip: too many members: %d, of which %d joined in the last minute; at most %d of each",
			len(g.alive), g.fresh, maxMembers)
	}
	g.fresh++
	return nil
}

// members returns the members that are alive, including this node.
func (g *memberList) members() []NodeMeta {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Values(g.alive))
}

// rejoin contacts the nodes that are missing in gossip, until ctx ends.
func (g *memberList) rejoin(ctx context.Context, seeds func() map[vtop.NodeName]string) {
	pause := wait.Backoff{Min: rejoinMin, Max: rejoinMax}
	for {
		missing := seeds()
		for _, m := range g.members() {
			delete(missing, m.Name)
		}
		next := rejoinMax
		if len(missing) > 0 {
			n, err := g.list.Join(slices.Collect(maps.Values(missing)))
			if n > 0 {
				pause.Reset()
			} else if err != nil {
				g.log.Debug("failed to reach nodes by gossip", "nodes", missing, "error", err)
			}
			next = pause.Next()
		}
		if wait.Sleep(ctx, next) != nil {
			return
		}
	}
}

// close leaves gossip and stops it. It waits at most a second.
func (g *memberList) close() {
	if err := g.list.Leave(leaveTimeout); err != nil {
		g.log.Debug("failed to leave gossip", "error", err)
	}
	g.stop()
}

// stop stops gossip without a word to the other members.
func (g *memberList) stop() {
	if err := g.list.Shutdown(); err != nil {
		g.log.Debug("failed to stop gossip", "error", err)
	}
	g.lines.counts.Close()
}
