package meta

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// How empty nodes bootstrap a cluster, and why there is never a second one:
//
//  1. One node, the coordinator, asks all members for a pledge. The members are the nodes at all addresses of
//     --join, and others until there are as many as --bootstrap-expect. So two attempts by nodes with the same
//     --join have common members.
//  2. A node gives only one pledge, and writes it to disk before it answers. So only one of two attempts can get
//     the pledges of all its members.
//  3. When all members have pledged, the coordinator decides, and the cluster exists. The members learn this from
//     any node that knows it.
//  4. A node starts Raft only after it knows the decision, and then refuses all other pledges. The first Raft
//     configuration has all members, so nothing is committed before a majority of them is running.
//
// A pledge is void only if the coordinator itself reports that it is not bootstrapping that cluster. Then it gave
// up before its decision, or it lost its disk. If it lost its disk after the decision, there are two cases. Either
// a member knows the cluster and reports it to the next coordinator, or no member knows it, and then that cluster
// never had a majority.
//
// All members may lose their disks while other nodes of their cluster are running. Those nodes call the addresses
// of the missing ones. So an empty node first listens for Config.BootstrapWait. If it gets a call from a cluster,
// it does not bootstrap another one.
//
// Every step can be repeated after a crash. The coordinator's own pledge is its record of the attempt.

// findCluster returns when the node belongs to a cluster.
func (m *Meta) findCluster() (clusterState, error) {
	err := m.retry(func(log *loglimit.Repeats) (bool, error) {
		if m.cluster.get().Cluster != "" {
			return true, nil
		}
		err := m.bootstrapStep(m.seek(m.ctx), log)
		return m.cluster.get().Cluster != "", err
	})
	return m.cluster.get(), err
}

// bootstrapStep evaluates one round of answers, and takes at most one step. An error comes from the node's own
// disk.
func (m *Meta) bootstrapStep(answers []answer, log *loglimit.Repeats) error {
	st := m.cluster.get()
	if st.Pledge != nil {
		settled, err := m.settlePledge(st.Pledge, answers)
		if settled || err != nil {
			return err
		}
		st = m.cluster.get()
	}
	clusters := clustersOf(answers)
	switch {
	case len(clusters) > 1:
		m.waitFor(log, "found more than one cluster and can't choose: use --join with addresses of only one", "clusters",
			describe(clusters))
		return nil
	case len(clusters) == 1:
		return m.joinFound(st, clusters, answers, log)
	case m.cfg.HoldsData:
		m.waitFor(log, "waiting for the cluster of this data directory to answer", "asked", addressesOf(answers))
		return nil
	case m.calledRecently():
		c := m.lastCall.Load().from
		m.waitFor(log, "not bootstrapping a cluster, because an existing cluster is calling this address: this "+
			"node's disk may have been emptied. Add a node of that cluster to --join to join it",
			"cluster", c.Cluster.String(), "node", string(c.Name), "at", c.Addr)
		return nil
	case time.Since(m.began) < m.cfg.BootstrapWait:
		m.setStatus("listening for nodes of an existing cluster before bootstrapping a new one")
		return nil
	case m.cfg.BootstrapExpect == 0:
		m.waitFor(log, "waiting for a cluster to join; --bootstrap-expect is not set, so none is bootstrapped", "asked",
			addressesOf(answers))
		return nil
	case st.Pledge != nil && st.Pledge.Coordinator != m.name():
		m.waitFor(log, "waiting for the coordinator of the bootstrap to decide", "bootstrap", st.Pledge.String())
		return nil
	}
	return m.found(st, answers, log)
}

// foreignCall is a call from a node of a cluster, while this node belongs to none.
type foreignCall struct {
	from transport.Caller
	at   time.Time
}

// callerMemory is how long such a call prevents an empty node from bootstrapping a cluster.
const callerMemory = time.Minute

// Heard records that a node of a cluster has called this node, which belongs to none (transport.Options.Heard).
func (m *Meta) Heard(from transport.Caller) { m.lastCall.Store(&foreignCall{from, time.Now()}) }

func (m *Meta) calledRecently() bool {
	c := m.lastCall.Load()
	return c != nil && time.Since(c.at) <= callerMemory
}

// settlePledge checks whether the bootstrap to which this node is pledged has become a cluster, or was given up
// by its coordinator.
func (m *Meta) settlePledge(p *bootstrap, answers []answer) (settled bool, err error) {
	for _, a := range answers {
		if a.resp != nil && a.cluster() == p.Cluster && p.has(m.asMember()) {
			_, err = m.cluster.join(p.Cluster, a.resp.GetGeneration(), p, m.asMember())
			return true, err
		}
	}
	for _, a := range answers {
		if a.resp == nil || a.name() != p.Coordinator || p.Coordinator == m.name() || a.cluster() == p.Cluster {
			continue
		}
		theirs, _ := transport.UUIDFrom("pledge.cluster_id", a.resp.GetPledge().GetClusterId())
		if theirs.String() != p.Cluster {
			m.log.Info("pledge is void: its coordinator is not bootstrapping that cluster", "bootstrap", p.String())
			return false, m.cluster.void(p.Cluster)
		}
	}
	return false, nil
}

// joinFound joins the only cluster that answered. A founder joins immediately, because the cluster needs it for a
// majority. Other nodes wait until a member has caught up with a leader. Otherwise they could join a cluster that
// never gets a majority, because its founders lost their disks.
func (m *Meta) joinFound(st clusterState, clusters map[string][]string, answers []answer, log *loglimit.Repeats) error {
	var id string
	for id = range clusters {
	}
	if st.Pledge != nil && st.Pledge.Coordinator == m.name() {
		// This node is the coordinator and has not decided yet. No other node can decide, so it gives up its attempt.
		if err := m.cluster.void(st.Pledge.Cluster); err != nil {
			return err
		}
	} else if st.Pledge != nil {
		m.waitFor(log, "found a cluster, but this node is pledged to another bootstrap, whose coordinator does not answer",
			"cluster", describe(clusters), "bootstrap", st.Pledge.String())
		return nil
	}
	b := bootstrapOf(id, answers)
	founder := b != nil && b.has(m.asMember())
	for _, a := range answers {
		if a.resp != nil && a.cluster() == id && (founder || a.resp.GetCaughtUp()) {
			m.log.Info("found a cluster", "cluster", id, "at", a.addr, "node", a.name())
			_, err := m.cluster.join(id, a.resp.GetGeneration(), b, m.asMember())
			return err
		}
	}
	m.waitFor(log, "found a cluster, waiting until it has a leader", "cluster", describe(clusters))
	return nil
}

// bootstrapOf returns how the cluster was bootstrapped, if one of the answers has it.
func bootstrapOf(cluster string, answers []answer) *bootstrap {
	for _, a := range answers {
		if a.cluster() != cluster {
			continue
		}
		p := a.resp.GetPledge()
		b, err := bootstrapFrom(p.GetClusterId(), p.GetCoordinator(), p.GetMembers())
		if err == nil && b.Cluster == cluster {
			return b
		}
	}
	return nil
}

// found does the work of the coordinator, if this node is the coordinator: the node with the lowest name.
func (m *Meta) found(st clusterState, answers []answer, log *loglimit.Repeats) error {
	members, joined, reason := m.gather(answers)
	if reason != "" {
		m.waitFor(log, "cluster is not bootstrapped yet: "+reason)
		return nil
	}
	if first := slices.Min(joined); first < m.name() {
		m.waitFor(log, "waiting for the coordinator to bootstrap the cluster", "coordinator", string(first))
		return nil
	}
	members = choose(members, joined, m.name(), m.cfg.BootstrapExpect)
	attempt := st.Pledge
	if attempt == nil || !slices.EqualFunc(attempt.Members, members, member.sameDisk) {
		attempt = &bootstrap{Cluster: vtop.NewUUID().String(), Coordinator: m.name(), Members: members}
		if _, err := m.cluster.pledge(attempt, m.asMember()); err != nil {
			return err
		}
	}
	if !m.collect(attempt, log) {
		return nil
	}
	if _, err := m.cluster.decide(attempt.Cluster); err != nil {
		return err
	}
	m.log.Info("cluster bootstrapped", "cluster", attempt.Cluster, "members", attempt.String())
	return nil
}

// gather returns the empty nodes that answered, including this one, and the names of those at the addresses of
// --join. reason explains why the cluster can't be bootstrapped now.
func (m *Meta) gather(answers []answer) (members []member, joined []vtop.NodeName, reason string) {
	self := m.asMember()
	byName := map[vtop.NodeName]member{self.Name: self}
	var silent []string
	for _, a := range answers {
		switch {
		case a.self && a.join:
			joined = append(joined, self.Name)
		case a.self:
		case a.resp == nil && a.join:
			silent = append(silent, fmt.Sprintf("%s (%v)", a.addr, a.err))
		case a.resp == nil:
		default:
			other := a.member()
			if why := m.whyUnfit(a, byName); why != "" {
				if a.join {
					return nil, nil, why
				}
				continue
			}
			byName[other.Name] = other
			if a.join {
				joined = append(joined, other.Name)
			}
		}
	}
	if len(silent) > 0 {
		return nil, nil, "no answer from " + strings.Join(silent, ", ")
	}
	if len(joined) == 0 {
		joined = append(joined, self.Name)
	}
	members = slices.Collect(maps.Values(byName))
	if len(members) < m.cfg.BootstrapExpect {
		return nil, nil, fmt.Sprintf("found only %d of %d expected nodes: %s", len(members), m.cfg.BootstrapExpect,
			namesOf(members))
	}
	return members, joined, ""
}

// whyUnfit returns why a node that answered can't bootstrap a cluster together with this one, or "".
func (m *Meta) whyUnfit(a answer, byName map[vtop.NodeName]member) string {
	n, f := a.resp.GetNode(), a.member()
	if known, ok := byName[f.Name]; ok && !known.sameDisk(f) {
		return fmt.Sprintf("two nodes have the name %q: at %s (storage %s) and at %s (storage %s); use another --node-id "+
			"for one of them",
			f.Name, known.Peer, known.Storage, f.Peer, f.Storage)
	}
	switch {
	case !a.resp.GetEmpty():
		return fmt.Sprintf("node %q at %s has data of an unknown cluster: empty its data directory or remove it "+
			"from --join", f.Name, a.addr)
	case int(a.resp.GetBootstrapExpect()) != m.cfg.BootstrapExpect:
		return fmt.Sprintf("node %q at %s has --bootstrap-expect %d, but this node has %d: use the same value",
			f.Name, a.addr, a.resp.GetBootstrapExpect(), m.cfg.BootstrapExpect)
	case fsm.Level(n.GetFeatureLevel()) != fsm.LevelMax:
		return fmt.Sprintf("node %q at %s has feature level %d, but this node has %d: bootstrap with the same version",
			f.Name, a.addr, n.GetFeatureLevel(), fsm.LevelMax)
	}
	if err := (&bootstrap{Cluster: vtop.UUID{}.String(), Coordinator: f.Name, Members: []member{f}}).
		validate(); err != nil {
		return fmt.Sprintf("node at %s: %v", a.addr, err)
	}
	return ""
}

// choose returns the members: the nodes of --join, the coordinator, and others in the order of their names until
// there are expect members. They are sorted by name. This is the order in which they are asked, and the first
// ones become the first voters.
func choose(all []member, joined []vtop.NodeName, self vtop.NodeName, expect int) []member {
	slices.SortFunc(all, func(a, b member) int { return strings.Compare(string(a.Name), string(b.Name)) })
	var must, more []member
	for _, f := range all {
		if f.Name == self || slices.Contains(joined, f.Name) {
			must = append(must, f)
		} else {
			more = append(more, f)
		}
	}
	for len(must) < expect && len(more) > 0 {
		must, more = append(must, more[0]), more[1:]
	}
	slices.SortFunc(must, func(a, b member) int { return strings.Compare(string(a.Name), string(b.Name)) })
	return must
}

// collect asks every member for its pledge, in the order of names. If there are two coordinators, the second one
// is refused by the first common member and gives up.
func (m *Meta) collect(b *bootstrap, log *loglimit.Repeats) bool {
	state := b.pb()
	coordinator, _ := b.member(b.Coordinator)
	req := &peerpb.PledgeRequest{ClusterId: state.GetClusterId(), Coordinator: coordinator.pb(),
		Members: state.GetMembers(), BootstrapExpect: uint32(m.cfg.BootstrapExpect)}
	for _, f := range b.Members {
		if f.Name == m.name() {
			continue
		}
		ctx, cancel := context.WithTimeout(m.ctx, askTimeout)
		resp, err := transport.Pledge.CallAt(ctx, m.cfg.Peers, transport.Target{Name: f.Name, Addr: f.Peer}, req)
		cancel()
		switch {
		case err != nil:
			m.waitFor(log, "cluster is not bootstrapped yet: a member does not answer", "node", string(f.Name), "at", f.Peer,
				"error", err.Error())
			return false
		case !resp.GetGranted():
			m.waitFor(log, "cluster is not bootstrapped yet: a member refuses", "node", string(f.Name), "reason",
				resp.GetReason())
			if other := resp.GetPledge().GetCoordinator(); other != "" && vtop.NodeName(other) != m.name() {
				if err := m.cluster.void(b.Cluster); err != nil {
					m.log.Error("failed to give up this node's own pledge", "error", err)
				}
			}
			return false
		}
	}
	return true
}

func (m *Meta) asMember() member {
	self := m.cfg.Who.Self()
	return member{Name: self.Name, Storage: self.Storage.String(), ServerID: self.ServerID, Peer: m.cfg.Addresses.Peer}
}

func (f member) pb() *peerpb.PledgeMember {
	storage, _ := vtop.ParseUUID(f.Storage)
	return &peerpb.PledgeMember{Name: string(f.Name), StorageId: storage[:], ServerId: f.ServerID, PeerAddr: f.Peer}
}

func memberFrom(p *peerpb.PledgeMember) (member, error) {
	storage, err := transport.UUIDFrom("member.storage_id", p.GetStorageId())
	if err != nil {
		return member{}, err
	}
	return member{Name: vtop.NodeName(p.GetName()), Storage: storage.String(), ServerID: p.GetServerId(),
		Peer: p.GetPeerAddr()}, nil
}

// clustersOf returns the clusters that answered, with the addresses.
func clustersOf(answers []answer) map[string][]string {
	out := map[string][]string{}
	for _, a := range answers {
		if a.resp != nil && a.cluster() != "" {
			out[a.cluster()] = append(out[a.cluster()], a.addr)
		}
	}
	return out
}

func describe(clusters map[string][]string) string {
	var parts []string
	for id, at := range clusters {
		parts = append(parts, id+" at "+strings.Join(at, ", "))
	}
	slices.Sort(parts)
	return strings.Join(parts, "; ")
}

func addressesOf(answers []answer) string {
	var parts []string
	for _, a := range answers {
		parts = append(parts, a.addr)
	}
	return strings.Join(parts, ", ")
}

func namesOf(members []member) string {
	var parts []string
	for _, f := range members {
		parts = append(parts, string(f.Name))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}
