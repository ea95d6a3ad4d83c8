package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The states of a node, as in adminapi.Node.
const (
	active   = "active"
	draining = "draining"
	gone     = "gone"
)

// Release is a cluster as the values of the chart describe it.
type Release struct {
	// Name is that of the StatefulSet.
	Name string
	// Pods has the admin address of each pod that should exist, from the first on.
	Pods  []string
	Fleet *fleet.Fleet
}

func podOf(address string) string {
	pod, _, _ := strings.Cut(address, ".")
	return pod
}

// Check returns an error unless the addresses are those of the first pods. Any other list would mistake the size.
func (r Release) Check() error {
	for i, address := range r.Pods {
		if r.ordinal(podOf(address)) != i {
			return fmt.Errorf("address %d is %s: want the host name of the pod %s-%d", i+1, address, r.Name, i)
		}
	}
	return nil
}

// ordinal returns the number of a node's pod, or -1 for a node that runs elsewhere.
func (r Release) ordinal(node string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(node, r.Name+"-"))
	if n < 0 || node != fmt.Sprintf("%s-%d", r.Name, n) {
		return -1
	}
	return n
}

// members returns the nodes that stay, and those for which the values leave no pod. Both are in the order of the pods.
func (r Release) members(ctx context.Context) (staying, leaving []adminapi.Node, _ error) {
	nodes, err := query(ctx, r.Fleet, adminapi.ListNodes)
	if err != nil {
		return nil, nil, err
	}
	if !slices.ContainsFunc(nodes, func(n adminapi.Node) bool { return n.RaftRole == "leader" }) {
		return nil, nil, errors.New("no Raft leader is known: see vtopctl status") // so the list may be out of date
	}
	slices.SortFunc(nodes, func(a, b adminapi.Node) int { return cmp.Compare(r.ordinal(a.Name), r.ordinal(b.Name)) })
	for _, n := range nodes {
		switch {
		case n.State == gone:
		case r.ordinal(n.Name) < len(r.Pods):
			staying = append(staying, n)
		default:
			leaving = append(leaving, n)
		}
	}
	return staying, leaving, nil
}

func inState(nodes []adminapi.Node, state string) []adminapi.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n adminapi.Node) bool { return n.State != state })
}

func query[T any](ctx context.Context, f *fleet.Fleet, route adminapi.Route[adminapi.None, T]) (T, error) {
	return fleet.Ask(ctx, f, fleet.AskTime, route, adminapi.None{})
}

// askNode calls only the node at one address.
func askNode[Req, Resp any](ctx context.Context, f *fleet.Fleet, address string, route adminapi.Route[Req, Resp],
	req Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return route.Call(ctx, f.Client(address), req)
}

// firstOf describes a list that is not empty, and may have a reason for every range.
func firstOf(reasons []adminapi.Reason) string {
	text := reasons[0].Subject + ": " + reasons[0].Message
	if len(reasons) > 1 {
		text += fmt.Sprintf(", and %d more", len(reasons)-1)
	}
	return text
}
