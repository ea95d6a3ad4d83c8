package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// How empty nodes bootstrap a cluster, and why there is never a second one:
//
//  1. One node, the coordinator, asks all members for a pledge. It is the node that an operator has asked
//     (bootstrap_init.go), or in a cluster to throw away the one with the lowest name. The members include the nodes at
//     all addresses of --join. So two attempts by nodes with the same --join have common members.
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
// All members may lose their disks while other nodes of their cluster are running. So they first listen for calls of
// such nodes (bootstrap_listen.go).
//
// Every step can be repeated after a crash. The coordinator's own pledge is its record of the attempt.

// bootstrapper finds this node's cluster, or bootstraps one with other empty nodes.
type bootstrapper struct {
	*process
	addrs *addresses
	// began is when the node started to listen for calls of an existing cluster. lastCall is the latest of them.
	began    time.Time
	lastCall atomic.Pointer[foreignCall]
	// met has the time since which each member of a possible bootstrap has been known, and listensUntil is the end of
	// the last wait that was logged. Only the run loop uses them.
	met          map[member]time.Time
	listensUntil time.Time
	// inits carries requests to the run loop, which closes found when it takes no more of them.
	inits chan *initRequest
	found chan struct{}
}

// findCluster returns when the node belongs to a cluster.
func (bs *bootstrapper) findCluster() (clusterState, error) {
	defer close(bs.found)
	err := bs.retry(func(log *loglimit.Repeats) (bool, error) {
		if bs.cluster.get().Cluster != "" {
			return true, nil
		}
		err := bs.round(log)
		return bs.cluster.get().Cluster != "", err
	})
	return bs.cluster.get(), err
}

// bootstrapStep evaluates one round of answers, and takes at most one step. asked is nil unless an operator
// asks for a cluster. An error comes from the node's own disk.
func (bs *bootstrapper) bootstrapStep(answers []answer, asked *initRequest, log *loglimit.Repeats) error {
	st := bs.cluster.get()
	if st.Pledge != nil {
		joined, err := bs.resolvePledge(st.Pledge, answers)
		if joined || err != nil {
			return err
		}
		st = bs.cluster.get()
	}
	clusters := clustersOf(answers)
	if len(clusters) > 0 || bs.cfg.HoldsData || bs.lastCall.Load() != nil {
		asked.refuse()
	}
	switch {
	case len(clusters) > 1:
		bs.waitFor(log, "found more than one cluster and can't choose: use --join with addresses of only one", "clusters",
			describe(clusters))
		return nil
	case len(clusters) == 1:
		return bs.joinFound(st, clusters, answers, log)
	case bs.cfg.HoldsData:
		bs.waitFor(log, "waiting for the cluster of this data directory to answer", "asked", addressesOf(answers))
		return nil
	case bs.cfg.BootstrapExpect == 0 && asked == nil && !bs.calledRecently():
		return bs.waitForInit(st, answers, log)
	case bs.lastCall.Load() != nil:
		return bs.waitForCaller(st, log)
	case st.Pledge != nil && st.Pledge.Coordinator != bs.name():
		bs.waitFor(log, "waiting for the coordinator of the bootstrap to decide", "bootstrap", st.Pledge.String())
		return nil
	case bs.cfg.BootstrapExpect > 0:
		return bs.coordinate(st, answers, nil, log)
	}
	if err := bs.coordinate(st, answers, asked, log); err != nil {
		return err
	}
	st = bs.cluster.get()
	asked.created = st.Cluster != ""
	return bs.giveUp(st)
}

// giveUp ends an undecided attempt that this node coordinates, so that its members are free.
func (bs *bootstrapper) giveUp(st clusterState) error {
	if st.Cluster == "" && st.Pledge != nil && st.Pledge.Coordinator == bs.name() {
		return bs.cluster.void(st.Pledge.Cluster)
	}
	return nil
}

// resolvePledge checks whether the bootstrap to which this node is pledged has become a cluster, or was given up
// by its coordinator.
func (bs *bootstrapper) resolvePledge(p *bootstrap, answers []answer) (joined bool, err error) {
	for _, a := range answers {
		if a.resp != nil && a.cluster() == p.Cluster && p.has(bs.asMember()) {
			_, err = bs.cluster.join(p.Cluster, a.resp.GetGeneration(), p, bs.asMember())
			return true, err
		}
	}
	for _, a := range answers {
		if a.resp == nil || a.name() != p.Coordinator || p.Coordinator == bs.name() || a.cluster() == p.Cluster {
			continue
		}
		theirs, _ := transport.UUIDFrom("pledge.cluster_id", a.resp.GetPledge().GetClusterId())
		if theirs.String() != p.Cluster {
			bs.log.Info("pledge is void: its coordinator is not bootstrapping that cluster", "bootstrap", p.String())
			return false, bs.cluster.void(p.Cluster)
		}
	}
	return false, nil
}

// joinFound joins the only cluster that answered. A founder joins immediately, because the cluster needs it for a
// majority. Other nodes wait until a member has caught up with a leader. Otherwise they could join a cluster that
// never gets a majority, because its founders lost their disks.
func (bs *bootstrapper) joinFound(st clusterState, clusters map[string][]string, answers []answer,
	log *loglimit.Repeats) error {
	var id string
	for id = range clusters {
	}
	if st.Pledge != nil && st.Pledge.Coordinator == bs.name() {
		// This node is the coordinator and has not decided yet. No other node can decide, so it gives up its attempt.
		if err := bs.cluster.void(st.Pledge.Cluster); err != nil {
			return err
		}
	} else if st.Pledge != nil {
		bs.waitFor(log, "found a cluster, but this node is pledged to another bootstrap, whose coordinator does not answer",
			"cluster", describe(clusters), "bootstrap", st.Pledge.String())
		return nil
	}
	b := bootstrapOf(id, answers)
	founder := b != nil && b.has(bs.asMember())
	for _, a := range answers {
		if a.resp != nil && a.cluster() == id && (founder || a.resp.GetCaughtUp()) {
			bs.log.Info("found a cluster", "cluster", id, "at", a.addr, "node", a.name())
			_, err := bs.cluster.join(id, a.resp.GetGeneration(), b, bs.asMember())
			return err
		}
	}
	bs.waitFor(log, "found a cluster, waiting until it has a leader", "cluster", describe(clusters),
		"remedy", "if this node has had data, stop it and mount its disk; otherwise start the other nodes; "+ifVotersAreLost)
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

// coordinate does the work of the coordinator, if this node is the coordinator: the node with a request, or without one
// the node with the lowest name.
func (bs *bootstrapper) coordinate(st clusterState, answers []answer, asked *initRequest, log *loglimit.Repeats) error {
	members, joined, reason := bs.emptyNodes(answers)
	if reason == "" && asked != nil {
		reason = asked.whyOtherDisks(members)
	}
	if reason != "" {
		bs.waitFor(log, "cluster is not bootstrapped yet: "+reason)
		return nil
	}
	bs.meet(members)
	members = choose(members, joined, bs.name(), bs.cfg.BootstrapExpect)
	if !bs.hasListened(members) {
		return nil
	}
	if first := slices.Min(joined); asked == nil && first < bs.name() {
		bs.waitFor(log, "waiting for the coordinator to bootstrap the cluster", "coordinator", string(first))
		return nil
	}
	attempt := st.Pledge
	if attempt == nil || !slices.EqualFunc(attempt.Members, members, member.sameDisk) {
		attempt = &bootstrap{Cluster: vtop.NewUUID().String(), Coordinator: bs.name(), Members: members}
		if _, err := bs.cluster.pledge(attempt, bs.asMember()); err != nil {
			return err
		}
	}
	if !bs.collectPledges(attempt, asked, log) || bs.lastCall.Load() != nil {
		return nil
	}
	if _, err := bs.cluster.decide(attempt.Cluster); err != nil {
		return err
	}
	bs.log.Info("cluster bootstrapped", "cluster", attempt.Cluster, "members", attempt.String())
	return nil
}

// emptyNodes returns the empty nodes that answered, including this one, and the names of those at the addresses of
// --join. reason explains why the cluster can't be bootstrapped now.
func (bs *bootstrapper) emptyNodes(answers []answer) (members []member, joined []vtop.NodeName, reason string) {
	self := bs.asMember()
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
			if why := bs.whyUnfit(a, byName); why != "" {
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
	if len(members) < bs.cfg.BootstrapExpect {
		return nil, nil, fmt.Sprintf("found only %d of %d expected nodes: %s", len(members), bs.cfg.BootstrapExpect,
			namesOf(members))
	}
	return members, joined, ""
}

// whyUnfit returns why a node that answered can't bootstrap a cluster together with this one, or "".
func (bs *bootstrapper) whyUnfit(a answer, byName map[vtop.NodeName]member) string {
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
	case a.resp.GetBootstrapExpect() == 0 && bs.cfg.BootstrapExpect > 0:
		return fmt.Sprintf("node %q at %s forms no cluster by itself: give it --throwaway and this node's "+
			"--bootstrap-expect, or add a running node of its cluster to --join", f.Name, a.addr)
	case a.resp.GetBootstrapExpect() > 0 && bs.cfg.BootstrapExpect == 0:
		return fmt.Sprintf("node %q at %s has --throwaway, or is of an earlier version: give all nodes of a new cluster "+
			"the same version and settings", f.Name, a.addr)
	case int(a.resp.GetBootstrapExpect()) != bs.cfg.BootstrapExpect:
		return fmt.Sprintf("node %q at %s has --bootstrap-expect %d, but this node has %d: use the same value",
			f.Name, a.addr, a.resp.GetBootstrapExpect(), bs.cfg.BootstrapExpect)
	case fsm.Level(n.GetFeatureLevel()) != fsm.LevelMax:
		return fmt.Sprintf("node %q at %s has feature level %d, but this node has %d: bootstrap with the same version",
			f.Name, a.addr, n.GetFeatureLevel(), fsm.LevelMax)
	case acl.Mode(a.resp.GetInitialAclMode()) != bs.cfg.InitialACLMode:
		return fmt.Sprintf("node %q at %s would begin with the ACL mode %s, but this node with %s: give all nodes logins, "+
			"or the same --initial-acl-mode", f.Name, a.addr, acl.Mode(a.resp.GetInitialAclMode()), bs.cfg.InitialACLMode)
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

// collectPledges asks every member for its pledge, in the order of names. If there are two coordinators, the second one
// is refused by the first common member and gives up.
func (bs *bootstrapper) collectPledges(b *bootstrap, asked *initRequest, log *loglimit.Repeats) bool {
	state := b.pb()
	coordinator, _ := b.member(b.Coordinator)
	req := &peerpb.PledgeRequest{ClusterId: state.GetClusterId(), Coordinator: coordinator.pb(),
		Members: state.GetMembers(), BootstrapExpect: uint32(bs.cfg.BootstrapExpect)}
	for _, f := range b.Members {
		if f.Name == bs.name() {
			continue
		}
		ctx, cancel := context.WithTimeout(bs.ctx, askTimeout)
		resp, err := transport.Pledge.CallAt(ctx, bs.cfg.Peers, transport.Target{Name: f.Name, Addr: f.Peer}, req)
		cancel()
		switch {
		case err != nil:
			bs.waitFor(log, "cluster is not bootstrapped yet: a member does not answer", "node", string(f.Name), "at", f.Peer,
				"error", err.Error())
			return false
		case !resp.GetGranted():
			bs.waitFor(log, "cluster is not bootstrapped yet: a member refuses", "node", string(f.Name), "reason",
				resp.GetReason())
			if resp.GetReason() == wasCalled { // all members have the same feature level
				asked.refuse()
			}
			if other := resp.GetPledge().GetCoordinator(); other != "" && vtop.NodeName(other) != bs.name() {
				if err := bs.cluster.void(b.Cluster); err != nil {
					bs.log.Error("failed to give up this node's own pledge", "error", err)
				}
			}
			return false
		}
	}
	return true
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

// handlePledge returns only after a granted pledge is durable.
func (bs *bootstrapper) handlePledge(_ context.Context, from transport.Caller,
	req *peerpb.PledgeRequest) (*peerpb.PledgeResponse, error) {
	b, err := bootstrapFrom(req.GetClusterId(), req.GetCoordinator().GetName(), req.GetMembers())
	if err != nil {
		return nil, err
	}
	if b.Coordinator != from.Name {
		return nil, fmt.Errorf("%w: node %q asks for a pledge to node %q", transport.ErrNotAllowed, from.Name, b.Coordinator)
	}
	st := bs.cluster.get()
	refuse := func(reason string) *peerpb.PledgeResponse {
		return &peerpb.PledgeResponse{Reason: reason, Node: bs.nodeInfo(), Pledge: st.Pledge.pb()}
	}
	switch why := bs.whyNoPledge(b); {
	case st.Cluster == "" && why != "":
		return refuse(why), nil
	case st.Cluster == "" && !bs.isEmpty(st):
		return refuse(fmt.Sprintf("node %q holds data of a cluster", bs.name())), nil
	case int(req.GetBootstrapExpect()) != bs.cfg.BootstrapExpect:
		return refuse(fmt.Sprintf("node %q expects %s, node %q expects %d", bs.name(),
			phrase.Counted(bs.cfg.BootstrapExpect, "node"), from.Name, req.GetBootstrapExpect())), nil
	}
	st, err = bs.cluster.pledge(b, bs.asMember())
	switch {
	case errors.Is(err, errPledged):
		return refuse(err.Error()), nil
	case err != nil:
		return nil, err
	}
	bs.log.Info("pledged to a bootstrap", "bootstrap", b.String())
	return &peerpb.PledgeResponse{Granted: true, Pledge: st.Pledge.pb(), Node: bs.nodeInfo()}, nil
}

func (b *bootstrap) pb() *peerpb.PledgeState {
	if b == nil {
		return nil
	}
	out := &peerpb.PledgeState{Coordinator: string(b.Coordinator)}
	if id, err := vtop.ParseUUID(b.Cluster); err == nil {
		out.ClusterId = id[:]
	}
	for _, f := range b.Members {
		out.Members = append(out.Members, f.pb())
	}
	return out
}

func bootstrapFrom(cluster []byte, coordinator string, members []*peerpb.PledgeMember) (*bootstrap, error) {
	if len(members) > maxMembers {
		return nil, fmt.Errorf("%w: bootstrap with %d members, at most %d", transport.ErrInvalid, len(members), maxMembers)
	}
	id, err := transport.UUIDFrom("cluster_id", cluster)
	if err != nil {
		return nil, err
	}
	b := &bootstrap{Cluster: id.String(), Coordinator: vtop.NodeName(coordinator)}
	for _, p := range members {
		f, err := memberFrom(p)
		if err != nil {
			return nil, err
		}
		b.Members = append(b.Members, f)
	}
	if err := b.validate(); err != nil || id.IsZero() {
		return nil, fmt.Errorf("%w: %v (cluster id %s)", transport.ErrInvalid, err, id)
	}
	return b, nil
}
