package gossip

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/wait"
)

// Config is the configuration of a node's gossip.
type Config struct {
	Cluster vtop.ClusterID
	// Self describes this node. It is called at each start of memberlist.
	Self func() NodeMeta
	// Bind is the address to listen on. Advertise is the one for other nodes, and may have a host name.
	Bind, Advertise string
	Keys            *Keys
	// Probe is the time between two probes; default 1 s.
	Probe time.Duration
	// Seeds returns the gossip addresses of all other known nodes, in a new map.
	Seeds func() map[vtop.NodeName]string
	// Running reports whether a node answers on its peer port, and has already started gossip.
	Running func(vtop.NodeName) bool
	// Seen receives each member of another name that joins or changes. Anyone may have invented it.
	Seen func(NodeMeta)
	// LookupHost replaces the resolver for Advertise in tests.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	Log        hclog.Logger
}

// Service is the gossip of one node. It is safe for concurrent use.
type Service struct {
	cfg Config
	ctx context.Context
	// host and port are those of Config.Advertise.
	host string
	port int

	// startMu is held while memberlist is started again, so that Close stops everything that was started.
	startMu sync.Mutex
	// list is nil while memberlist is not running.
	list atomic.Pointer[memberList]
	// faults are the results of the last round of checkPorts.
	faults atomic.Pointer[[]Fault]

	// The address that memberlist announces, and its loops. ip is empty while memberlist is not running. Only Start and
	// Run use these fields.
	ip     string
	cancel context.CancelFunc
	loops  sync.WaitGroup
}

// memberlist announces an IP address, which cannot change while it runs, and other nodes answer its pings there. But a
// node may advertise a name. After a move, the name may have the old address for a while, or none. So the node looks
// up its own name regularly, and starts gossip again when the address is outdated.

const (
	// lookupEvery is the time between two lookups of the node's own name, in probes of gossip. lookupTimeout limits one.
	lookupEvery   = 5
	lookupTimeout = 2 * time.Second
)

// Start starts gossip, unless the advertised name has no address yet. After it has succeeded, call Run. To stop
// gossip, end ctx and call Close.
func Start(ctx context.Context, cfg Config) (*Service, error) {
	host, port, err := SplitHostPort(cfg.Advertise)
	if err != nil {
		return nil, fmt.Errorf("advertised gossip address: %w", err)
	}
	s := &Service{cfg: cfg, ctx: ctx, host: host, port: port}
	if ips, err := s.lookupOwn(); err != nil {
		cfg.Log.Warn("the advertised gossip name has no address: gossip starts when it has one", "name", host, "error", err)
	} else if err := s.startAt(ips[0]); err != nil {
		return nil, err
	}
	return s, nil
}

// lookupOwn returns at least one address of the advertised host.
func (s *Service) lookupOwn() ([]string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, lookupTimeout)
	defer cancel()
	if s.cfg.LookupHost != nil {
		return s.cfg.LookupHost(ctx, s.host)
	}
	return net.DefaultResolver.LookupHost(ctx, s.host)
}

// startAt starts memberlist, which announces ip, and its loops.
func (s *Service) startAt(ip string) error {
	l, err := startList(listConfig{
		cluster: s.cfg.Cluster, self: s.cfg.Self(), bind: s.cfg.Bind, adv: net.JoinHostPort(ip, strconv.Itoa(s.port)),
		keys: s.cfg.Keys.ring, probeInterval: s.cfg.Probe, log: s.cfg.Log.Named("gossip"),
	})
	if err != nil {
		return err
	}
	s.list.Store(l)
	ctx, cancel := context.WithCancel(s.ctx)
	s.ip, s.cancel = ip, cancel
	s.loops.Go(func() { l.rejoin(ctx, s.cfg.Seeds) })
	s.loops.Go(func() { s.handleEvents(ctx, l) })
	s.loops.Go(func() { s.checkPorts(ctx, l) })
	return nil
}

// Run keeps gossip at an address of the advertised host. A failed lookup changes nothing. It returns when the context
// and all loops have ended.
func (s *Service) Run() {
	defer s.loops.Wait()
	log := loglimit.NewRepeats(s.cfg.Log)
	every := lookupEvery * cmp.Or(s.cfg.Probe, time.Second)
	for wait.Sleep(s.ctx, wait.UntilTick(every)) == nil {
		ips, err := s.lookupOwn()
		if err != nil || slices.Contains(ips, s.ip) {
			continue
		}
		if err := s.moveTo(ips[0]); err != nil {
			log.Warn("failed to start gossip at a new address: retrying", "name", s.host, "address", ips[0], "error", err)
		}
	}
}

// moveTo stops memberlist if it is running, and starts it with another address.
func (s *Service) moveTo(ip string) error {
	previous := s.ip
	if previous != "" {
		s.cancel()
		s.loops.Wait()
		s.ip = ""
	}
	s.startMu.Lock()
	defer s.startMu.Unlock()
	if s.ctx.Err() != nil {
		return nil // Close stops memberlist
	}
	if old := s.list.Swap(nil); old != nil {
		old.close()
	}
	if err := s.startAt(ip); err != nil {
		return err
	}
	s.cfg.Log.Info("this node's name has a new address: gossip uses it now", "address", ip, "previous", previous)
	return nil
}

// handleEvents reports members and name conflicts until ctx ends.
func (s *Service) handleEvents(ctx context.Context, l *memberList) {
	log := loglimit.NewRepeats(s.cfg.Log)
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-l.events:
			switch {
			case !e.alive:
			case e.conflict:
				log.Warn("another node uses this node's name, with another data directory or with a copy of this one",
					"name", string(e.meta.Name), "theirs", e.meta.Storage.String(), "at", e.addr,
					"ours", l.self.Storage.String())
			default:
				s.cfg.Seen(e.meta)
			}
		}
	}
}

// Stats returns the number of members, including this node, and of dropped events. ok is false while memberlist is not
// running.
func (s *Service) Stats() (members int, dropped uint64, ok bool) {
	l := s.list.Load()
	if l == nil {
		return 0, 0, false
	}
	return l.list.NumMembers(), l.dropped.Load(), true
}

// Close leaves gossip, unless ctx has ended, and stops memberlist. It waits at most a second. The context of Start must
// have ended.
func (s *Service) Close(ctx context.Context) {
	s.startMu.Lock() // nothing is started after this, because the context has ended
	l := s.list.Swap(nil)
	s.startMu.Unlock()
	if l == nil {
		return
	}
	if ctx.Err() == nil {
		l.close()
	} else {
		l.stop()
	}
}
