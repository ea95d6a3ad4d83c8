package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// fewestPods is the smallest size that the chart accepts.
const fewestPods = 3

// Drain runs before a change of the StatefulSet, and empties the nodes whose pods that change would stop.
//
// It marks them from the last pod downwards. So if the last nodes that stay are draining, an attempt to scale down was
// given up, and it makes them active again.
type Drain struct {
	Release
	API *API
	// Keep has NAME=VALUE for the values that must not change. The chart checks them too, but not in a rollback.
	Keep []string
	// Checks come before all else. They are nil if the chart has left none.
	Checks *Checks

	// Throwaway is the new setting throwaway.
	Throwaway bool

	// marked has the nodes that this process has seen draining.
	marked []string
}

// Step begins or cancels the drain of one node, or checks that all are done.
func (d *Drain) Step(ctx context.Context) (string, error) {
	if d.Checks != nil {
		if change, err := d.prepare(ctx); change != "" || err != nil {
			return change, err
		}
		d.Checks = nil // a long drain need not repeat them
	}
	set, err := d.API.statefulSet(ctx, d.Name)
	if isNotFound(err) {
		return "", nil // Argo CD also runs this before an install
	} else if err != nil {
		return "", err
	}
	if err := errors.Join(d.checkKept(set), d.guardDisks(ctx)); err != nil {
		return "", err
	}
	staying, leaving, err := d.members(ctx)
	if node := d.firstAbandoned(staying); node != "" {
		return fmt.Sprintf("cancelled the drain of %s, because its pod stays", node), d.mark(ctx, node, active)
	}
	if set.Spec.Replicas <= len(d.Pods) {
		return "", nil // even if the cluster is down: this upgrade may be what repairs it
	} else if err != nil || len(leaving) == 0 {
		return "", err
	}
	for _, n := range leaving {
		if seen := slices.Contains(d.marked, n.Name); seen && n.State == active {
			return "", blockedf("the drain of %s was cancelled", n.Name)
		} else if !seen && n.State == draining {
			d.marked = append(d.marked, n.Name)
		}
	}
	if i := slices.IndexFunc(staying, func(n adminapi.Node) bool { return !n.Alive && n.State == active }); i >= 0 {
		return "", fmt.Errorf("%s is %s, but all nodes that stay must run", staying[i].Name, staying[i].Condition)
	}
	unmarked := inState(leaving, active)
	if len(unmarked) == 0 {
		return "", d.checkEmpty(ctx, leaving)
	}
	if err := d.checkFit(ctx, inState(staying, active), leaving); err != nil {
		return "", err
	}
	last := unmarked[len(unmarked)-1].Name
	return "began to drain " + last, d.mark(ctx, last, draining)
}

func (d *Drain) checkKept(set statefulSet) (changed error) {
	for _, pair := range d.Keep {
		name, value, _ := strings.Cut(pair, "=")
		if set.changes(name, value) {
			changed = errors.Join(changed, blockedf("%s would change from '%s' to '%s': that needs an upgrade with %[1]s in "+
				"confirmChanges", name, set.Metadata.Annotations["vtop/"+name], value))
		}
	}
	return changed
}

// firstAbandoned returns the first of the draining nodes at the end of the list, or "".
func (d *Drain) firstAbandoned(staying []adminapi.Node) (node string) {
	for _, n := range slices.Backward(staying) {
		if n.State != draining || d.ordinal(n.Name) < fewestPods {
			break
		}
		node = n.Name
	}
	return node
}

func (d *Drain) mark(ctx context.Context, node, state string) error {
	req := adminapi.DrainRequest{NodeRequest: adminapi.NodeRequest{Node: node}, Cancel: state == active}
	_, err := fleet.Ask(ctx, d.Fleet, fleet.AskLong, adminapi.DrainNode, req)
	return err
}

// checkEmpty returns nil if the nodes have no replicas, leases or Raft votes left.
func (r Release) checkEmpty(ctx context.Context, nodes []adminapi.Node) (left error) {
	for _, n := range nodes {
		drain, err := fleet.Ask(ctx, r.Fleet, fleet.AskTime, adminapi.GetDrain, adminapi.NodeRequest{Node: n.Name})
		switch {
		case err != nil:
		case len(drain.Stuck) > 0:
			err = fmt.Errorf("the drain of %s is stuck: %s", n.Name, firstOf(drain.Stuck))
		case drain.RaftVote != "":
			err = fmt.Errorf("%s still has a Raft vote", n.Name)
		case !drain.Done:
			err = fmt.Errorf("%s is %s, and still has %s", n.Name, n.Condition, phrase.Counted(drain.ReplicasLeft, "replica"))
		}
		left = errors.Join(left, err)
	}
	return left
}

const (
	// fullest is the percentage of a volume that a drain may fill. The shares of the nodes can differ by a tenth.
	fullest = 85
	byHand  = "To accept that, first run 'vtopctl node drain' for each node that leaves"
)

// checkFit refuses a size at which the nodes that stay cannot hold the replicas.
func (d *Drain) checkFit(ctx context.Context, staying, leaving []adminapi.Node) error {
	topics, err := query(ctx, d.Fleet, adminapi.ListTopics)
	if err != nil {
		return err
	}
	used := map[string]int64{}
	for _, n := range slices.Concat(staying, leaving) {
		if !n.Alive {
			continue
		}
		usage, err := askNode(ctx, d.Fleet, n.AdminAddr, adminapi.GetLocalUsage, adminapi.OfTopic{})
		if err != nil {
			return fmt.Errorf("the size of %s is unknown: %w", n.Name, err)
		}
		used[n.Name] = bytesOf(usage)
	}
	return errors.Join(checkCount(staying, topics), checkRacks(staying, leaving), checkSpace(staying, leaving, used))
}

func bytesOf(usage *adminapi.LocalUsage) (sum int64) {
	for _, replicas := range usage.Topics {
		for _, r := range replicas {
			sum += max(r.Bytes, 0)
		}
	}
	return sum
}

func checkCount(staying []adminapi.Node, topics []adminapi.Topic) error {
	if len(staying) < fewestPods {
		return blockedf("only %s would stay, but Raft needs three to survive a failure: see vtopctl node list",
			phrase.Counted(len(staying), "active node"))
	}
	var wide []string
	for _, t := range topics {
		if t.ReplicationFactor > len(staying) {
			wide = append(wide, fmt.Sprintf("%s (%d)", t.Name, t.ReplicationFactor))
		}
	}
	if len(wide) == 0 {
		return nil
	}
	return blockedf("%s cannot hold the replicas of %s: raise the value replicas, or run 'vtopctl topic alter "+
		"TOPIC --replicas %d'", phrase.Counted(len(staying), "node"), phrase.UpTo(listedTopics, wide), len(staying))
}

// checkRacks is needed because Kubernetes spreads all pods over the zones, but not the first ones.
func checkRacks(staying, leaving []adminapi.Node) error {
	if left := racksOf(staying); len(left) < fewestToSpare && len(racksOf(slices.Concat(staying, leaving))) > len(left) {
		return blockedf("the nodes that stay are only in %s, so the failure of one rack could stop all writes. %s",
			phrase.AllOf(left), byHand)
	}
	return nil
}

func racksOf(nodes []adminapi.Node) (racks []string) {
	for _, n := range nodes {
		if rack := fmt.Sprintf("rack %q", n.Rack); !slices.Contains(racks, rack) {
			racks = append(racks, rack)
		}
	}
	return racks
}

// checkSpace expects equal shares. used has the bytes of the nodes that run; the others count with their average.
func checkSpace(staying, leaving []adminapi.Node, used map[string]int64) error {
	var total int64
	for _, bytes := range used {
		total += bytes
	}
	for _, n := range staying {
		share := total / int64(len(used)) * int64(len(staying)+len(leaving)) / int64(len(staying))
		if room := used[n.Name] + n.FreeBytes; n.FreeBytes != adminapi.Unknown && share*100 > room*fullest {
			return blockedf("%s would hold about %s, over %d%% of the %s that it has room for, and a full disk stops writes. %s",
				n.Name, humanize.IBytes(uint64(share)), fullest, humanize.IBytes(uint64(room)), byHand)
		}
	}
	return nil
}
