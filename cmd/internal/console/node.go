package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// nodePatience is how long a page waits for one node, so that a silent node does not hold up what the others know.
	nodePatience = time.Second
	// keepDuties limits the age of the ranges on a node's page, and of the check whether it is safe to stop.
	keepDuties = 30 * time.Second
)

// askNode makes a local call at one node. nameOf returns the node that has responded.
func askNode[Req, Resp any](s *source, now status, n adminapi.Node, route adminapi.Route[Req, *Resp], req Req,
	nameOf func(*Resp) string) (*Resp, error) {
	ctx, cancel := context.WithTimeout(s.life, nodePatience)
	defer cancel()
	resp, err := route.Call(ctx, s.fleet.Client(n.AdminAddr), req)
	isFromNode := func() bool { return err == nil && resp != nil && nameOf(resp) == n.Name }
	if !isFromNode() && n.Name == now.Node { // the console may reach it only at another address, as through a tunnel
		resp, err = fleet.Ask(s.life, s.fleet, nodePatience, route, req)
	}
	if !isFromNode() {
		return nil, cmp.Or[error](err, adminapi.Errorf(adminapi.CodeUnreachable, "another node responds at %s", n.AdminAddr))
	}
	return resp, nil
}

type nodePage struct {
	adminapi.Node
	// Problems are those of the status that are on this node.
	Problems list[adminapi.Problem]
	Load     loadCharts
	Duties   nodeDuties
	Ranges   list[nodeRange]
	// Obstacles are the reasons not to stop the node, followed by the checks that could not be made.
	Obstacles list[adminapi.Reason]
	Clients   list[adminapi.KafkaClient]
	NoClients *adminapi.Error
}

// nodeDuties is what only a survey of all ranges can say about a node.
type nodeDuties struct {
	At   time.Time
	Stop *adminapi.SafeToStop
	// NoStop and NoRanges say why these are not known.
	NoStop, NoRanges *adminapi.Error
	ranges           []nodeRange
}

// nodeRange is a range with the node's replica.
type nodeRange struct {
	adminapi.Lease
	Own adminapi.Replica
}

// Healthy reports whether the replica takes part in the range's writes.
func (r nodeRange) Healthy() bool { return r.Own.State == "leading" || r.Own.State == "following" }

// rank puts the ranges with a problem first, and then those that the node leads.
func (r nodeRange) rank() int {
	switch {
	case display.LeaseState(r.Lease) != "serving":
		return 0
	case !r.Healthy():
		return 1
	case r.Holder == r.Own.Node:
		return 2
	}
	return 3
}

func showNode(s *source, r *http.Request) (p nodePage, _ error) {
	name, err := required(r, "node")
	if err != nil {
		return p, err
	}
	now, err := s.status()
	if err != nil {
		return p, err
	}
	i := slices.IndexFunc(now.Nodes, func(n adminapi.Node) bool { return n.Name == name })
	if i < 0 && !now.Ready {
		return p, adminapi.Errorf(adminapi.CodeNotReady, "%s", now.Reason)
	} else if i < 0 || isGone(now.Nodes[i]) {
		return p, adminapi.Errorf(adminapi.CodeNotFound, "node %q not found", name).
			WithHint("it may have been removed; the overview lists the nodes")
	}
	p.Node = now.Nodes[i]
	p.Problems = paged(r, "problems", slices.DeleteFunc(slices.Clone(now.Problems), func(problem adminapi.Problem) bool {
		return problem.Node != name && problem.Subject != name
	}), 3)
	var asking sync.WaitGroup // each call may wait for a node that is down
	asking.Go(func() { p.Load = chartsOf(s.loadsOf(now, now.Nodes[i:i+1]), false, time.Now()) })
	asking.Go(func() {
		clients, err := s.clientsOf(now, p.Node)
		p.Clients, p.NoClients = searchedAt(r, "clients", clients, 10, clientText), problemOf(err)
	})
	p.Duties = s.dutiesOf(now, name)
	asking.Wait()
	p.Ranges = searched(r, p.Duties.ranges, pageSize, func(r nodeRange) string {
		return leaseText(r.Lease) + " " + r.Own.State
	})
	if stop := p.Duties.Stop; stop != nil {
		p.Obstacles = paged(r, "obstacles", grouped(slices.Concat(stop.Reasons, stop.Unknown)), 3)
	}
	return p, nil
}

// grouped joins the reasons that differ only in their subject, because one fault affects many ranges.
func grouped(reasons []adminapi.Reason) (out []adminapi.Reason) {
	subjects := map[adminapi.Reason][]string{}
	for _, r := range reasons {
		same := adminapi.Reason{Message: r.Message, Hint: r.Hint}
		if subjects[same] == nil {
			out = append(out, same)
		}
		subjects[same] = append(subjects[same], r.Subject)
	}
	for i, r := range out {
		out[i].Subject = phrase.SomeOf(subjects[r])
	}
	return out
}

func (s *source) clientsOf(now status, n adminapi.Node) ([]adminapi.KafkaClient, error) {
	return shared(&s.cache, "clients of "+n.Name, func() ([]adminapi.KafkaClient, error) {
		got, err := askNode(s, now, n, adminapi.ListLocalClients, adminapi.ClientsRequest{},
			func(c *adminapi.Clients) string { return c.Node })
		if err != nil {
			return nil, err
		}
		return got.Clients, nil
	})
}

// dutiesKey changes with the status, so that a node is not called safe to stop after another one has failed, or after
// it has got the only replica of a range.
func dutiesKey(now status, name string) string {
	key := fmt.Sprintf("duties %q %s %d %s", name, now.Health, len(now.Problems), now.RaftLeader)
	for _, n := range now.Nodes {
		if key += fmt.Sprintln(n.Name, n.State, n.Condition, n.Incarnation); n.Name == name {
			key += fmt.Sprintln(n.Replicas)
		}
	}
	return key
}

// dutiesOf costs the cluster more with each range, so its answer is kept longer.
func (s *source) dutiesOf(now status, name string) nodeDuties {
	duties, _ := sharedUpTo(&s.cache, keepDuties, dutiesKey(now, name), func() (d nodeDuties, _ error) {
		var asking sync.WaitGroup
		asking.Go(func() {
			stop, err := fleet.Ask(s.life, s.fleet, fleet.AskTime, adminapi.GetSafeToStop, adminapi.NodeRequest{Node: name})
			d.Stop, d.NoStop = stop, problemOf(err)
		})
		d.At = time.Now()
		leases, err := fleet.Ask(s.life, s.fleet, fleet.AskTime, adminapi.ListLeases, adminapi.OfTopic{})
		d.ranges, d.NoRanges = rangesOn(name, leases), problemOf(err)
		asking.Wait()
		return d, nil
	})
	return duties
}

func rangesOn(node string, leases []adminapi.Lease) (out []nodeRange) {
	for _, l := range leases {
		if i := slices.IndexFunc(l.Replicas, func(r adminapi.Replica) bool { return r.Node == node }); i >= 0 {
			out = append(out, nodeRange{l, l.Replicas[i]})
		}
	}
	slices.SortStableFunc(out, func(a, b nodeRange) int { return cmp.Compare(a.rank(), b.rank()) })
	return out
}
