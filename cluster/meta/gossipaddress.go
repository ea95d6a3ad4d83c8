package meta

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/wait"
)

// memberlist announces an IP address, which cannot change while it runs, and other nodes answer its pings there. But a
// node may advertise a name. After a move, the name may have the old address for a while, or none. So the node looks
// up its own name regularly, and starts gossip again when the address is outdated.

const (
	// lookupEvery is the time between two lookups of the node's own name, in probes of gossip. lookupTimeout limits one.
	lookupEvery   = 5
	lookupTimeout = 2 * time.Second
)

// gossipRun is one start of gossip with its loops. The zero value means that gossip is not running.
type gossipRun struct {
	ip     string
	cancel context.CancelFunc
	loops  sync.WaitGroup
}

// startGossip starts gossip, unless the advertised name has no address yet. The caller holds startMu.
func (m *Meta) startGossip() error {
	if m.cfg.GossipBind == "" || m.cfg.Addresses.Gossip == "" {
		return nil
	}
	host, port, err := splitHostPort(m.cfg.Addresses.Gossip)
	if err != nil {
		return fmt.Errorf("advertised gossip address: %w", err)
	}
	run := &gossipRun{}
	if ips, err := m.lookupOwn(host); err != nil {
		m.log.Warn("the advertised gossip name has no address: gossip starts when it has one", "name", host, "error", err)
	} else if err := m.runGossip(run, ips[0], port); err != nil {
		return err
	}
	m.group.Go(func() { m.followGossipAddress(run, host, port) })
	return nil
}

// lookupOwn returns at least one address of the host.
func (m *Meta) lookupOwn(host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(m.ctx, lookupTimeout)
	defer cancel()
	if m.cfg.lookupHost != nil {
		return m.cfg.lookupHost(ctx, host)
	}
	return net.DefaultResolver.LookupHost(ctx, host)
}

// runGossip starts memberlist, which announces ip, and its loops. The caller holds startMu.
func (m *Meta) runGossip(run *gossipRun, ip string, port int) error {
	g, err := startGossip(gossipConfig{
		cluster: m.cfg.Who.Self().Cluster, self: m.nodeMeta(), bind: m.cfg.GossipBind,
		adv:  net.JoinHostPort(ip, strconv.Itoa(port)),
		keys: m.gossipKeys.ring, probeInterval: m.cfg.GossipProbe, log: m.log.Named("gossip"),
	})
	if err != nil {
		return err
	}
	m.gossip.Store(g)
	ctx, cancel := context.WithCancel(m.ctx)
	run.ip, run.cancel = ip, cancel
	run.loops.Go(func() { g.rejoin(ctx, m.gossipSeeds) })
	run.loops.Go(func() { m.hearGossip(ctx, g) })
	run.loops.Go(func() { m.checkGossip(ctx, g) })
	return nil
}

// followGossipAddress keeps gossip at an address of the host until the node closes. A failed lookup changes nothing.
func (m *Meta) followGossipAddress(run *gossipRun, host string, port int) {
	defer run.loops.Wait()
	log := loglimit.NewRepeats(m.log)
	every := lookupEvery * cmp.Or(m.cfg.GossipProbe, time.Second)
	for wait.Sleep(m.ctx, wait.UntilTick(every)) == nil {
		ips, err := m.lookupOwn(host)
		if err != nil || slices.Contains(ips, run.ip) {
			continue
		}
		if err := m.moveGossip(run, ips[0], port); err != nil {
			log.Warn("failed to start gossip at a new address: retrying", "name", host, "address", ips[0], "error", err)
		}
	}
}

// moveGossip stops gossip if it is running, and starts it with another address.
func (m *Meta) moveGossip(run *gossipRun, ip string, port int) error {
	previous := run.ip
	if previous != "" {
		run.cancel()
		run.loops.Wait()
		run.ip = ""
	}
	m.startMu.Lock()
	defer m.startMu.Unlock()
	if m.ctx.Err() != nil {
		return nil // Close stops gossip
	}
	if old := m.gossip.Swap(nil); old != nil {
		old.close()
	}
	if err := m.runGossip(run, ip, port); err != nil {
		return err
	}
	m.log.Info("this node's name has a new address: gossip uses it now", "address", ip, "previous", previous)
	return nil
}
