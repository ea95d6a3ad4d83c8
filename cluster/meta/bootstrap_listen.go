package meta

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
)

// All members of a bootstrap may have lost their disks while other nodes of their cluster are running. Empty nodes know
// nothing of those, so they rely on their calls (knock.go):
//
//  1. The coordinator asks for pledges only after it has known all members for the listening time. A member refuses
//     until it has listened for that long itself.
//  2. A node that a cluster has called neither coordinates nor pledges. So one call to one member is enough.
//  3. The node remembers the call for as long as it runs. The callers are stopped for a recovery, and it must wait then
//     too.
//  4. A member with a host name may have a new address, while the callers still resolve the old one. The listening time
//     then includes Config.DNSCacheTime.

// foreignCall is a call from a node of a cluster, while this node belongs to none.
type foreignCall struct {
	from transport.Caller
	at   time.Time
}

// stillCalling is how long after its last call a cluster counts as running.
const stillCalling = 10 * time.Second

func (bs *bootstrapper) recordCall(from transport.Caller) {
	if p := bs.cluster.get().Pledge; p != nil && p.Cluster == from.Cluster.String() {
		bs.retryNow.Send() // the coordinator has decided
	} else if bs.lastCall.Swap(&foreignCall{from, time.Now()}) == nil {
		bs.retryNow.Send()
	}
}

func (bs *bootstrapper) calledRecently() bool {
	c := bs.lastCall.Load()
	return c != nil && time.Since(c.at) <= stillCalling
}

// waitForCaller reports that a cluster has called. It gives up an attempt that this node coordinates, so that the
// members are free to join that cluster.
func (bs *bootstrapper) waitForCaller(st clusterState, log *loglimit.Repeats) error {
	c := bs.lastCall.Load().from
	host, _, _ := net.SplitHostPort(c.Addr) // the port is that of one connection
	verb, remedy := "is calling", "if this persists, add a node of that cluster to --join; "+ifVotersAreLost+
		"; to use this address for a new cluster, remove it from that one and from its --join"
	if !bs.calledRecently() {
		verb, remedy = "has called", "add a node of that cluster to --join, and restart this node when that one runs; "+
			"if that cluster is gone for good, restart this node before you create a new one"
	}
	bs.waitFor(log, "not bootstrapping a cluster, because an existing cluster "+verb+" this address: this node's disk "+
		"may have been emptied", "cluster", c.Cluster.String(), "node", string(c.Name), "at", host, "remedy", remedy)
	return bs.giveUp(st)
}

// meet records since when the empty nodes have been known, and forgets all others. Only the run loop calls it.
func (bs *bootstrapper) meet(empty []member) {
	met := map[member]time.Time{}
	for _, f := range empty {
		met[f] = cmp.Or(bs.met[f], time.Now())
	}
	bs.met = met
}

// hasListened reports whether this node has known the members for the listening time. Otherwise it says what it waits
// for.
func (bs *bootstrapper) hasListened(members []member) bool {
	const text = "listening for nodes of an existing cluster before bootstrapping a new one"
	total := bs.listeningTime(members)
	last := slices.MaxFunc(members, func(a, b member) int { return bs.met[a].Compare(bs.met[b]) })
	until := bs.met[last].Add(total)
	left := time.Until(until)
	if left <= 0 {
		return true
	}
	if !until.Equal(bs.listensUntil) {
		bs.listensUntil = until
		time.AfterFunc(left, bs.retryNow.Send)
		bs.log.Info(text, "wait", total.String(), "reason", bs.whyListening(total))
	}
	bs.setStatus(text + "; " + max(left.Round(time.Second), time.Second).String() + " left: " + bs.whyListening(total))
	return false
}

func (bs *bootstrapper) whyListening(total time.Duration) string {
	if total > bs.cfg.BootstrapWait {
		return "the nodes use host names, and such a cluster may have their old addresses for --dns-cache-time"
	}
	return "this node may have lost its disk (--bootstrap-wait)"
}

// listeningTime is how long a running cluster may need to call one of the members.
func (bs *bootstrapper) listeningTime(members []member) time.Duration {
	named := slices.ContainsFunc(bs.cfg.Join, hasHostName) ||
		slices.ContainsFunc(members, func(f member) bool { return hasHostName(f.Peer) })
	if named && bs.cfg.BootstrapWait > 0 {
		return bs.cfg.BootstrapWait + bs.cfg.DNSCacheTime
	}
	return bs.cfg.BootstrapWait
}

// hasHostName reports whether the host of an address is a name that can get another IP address.
func hasHostName(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	_, err := netip.ParseAddr(host)
	return err != nil && !strings.EqualFold(host, "localhost")
}

// wasCalled is the reason of a member that a cluster has called.
const wasCalled = "an existing cluster has called it: see the status of that node"

// whyNoPledge returns why an existing cluster keeps this node from pledging, or "".
func (bs *bootstrapper) whyNoPledge(b *bootstrap) string {
	if bs.lastCall.Load() != nil {
		return wasCalled
	}
	if time.Since(bs.began) < bs.listeningTime(b.Members) {
		return "it is still listening for nodes of an existing cluster"
	}
	return ""
}

// A permit lets a node bootstrap once, with settings that never change. The node deletes the file before it starts
// Raft. So when a cluster takes its first write, a majority of its founders can no longer bootstrap another one.

// checkPermit sets BootstrapExpect to 0 if the node needs a permit and has none.
func (c *Config) checkPermit() error {
	if c.BootstrapPermit == "" {
		return nil
	}
	switch _, err := c.FS.Stat(c.BootstrapPermit); {
	case errors.Is(err, fs.ErrNotExist):
		c.BootstrapExpect = 0
	case err != nil:
		return fmt.Errorf("--bootstrap-permit: %w", err)
	}
	return nil
}

// spendPermit deletes the permit of a node that belongs to a cluster.
func (c *Config) spendPermit() error {
	if c.BootstrapPermit == "" {
		return nil
	}
	err := c.FS.Remove(c.BootstrapPermit)
	if err == nil || errors.Is(err, fs.ErrNotExist) { // an earlier process may have ended before the sync
		err = c.FS.SyncDir(filepath.Dir(c.BootstrapPermit))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("--bootstrap-permit: the cluster exists, but the permit cannot be deleted: %w: delete it, "+
			"and start the node again", err)
	}
	return nil
}
