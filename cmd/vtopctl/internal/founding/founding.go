// Package founding creates a cluster from empty nodes, at most once. vtopctl cluster init and the chart use it.
//
// Nothing on an empty node shows whether it has had data. So the caller keeps a record outside the nodes, such as the
// cluster id in a profile, and decides by that whether a Survey of empty nodes may lead to Create.
package founding

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Node is what one admin port has answered.
type Node struct {
	Endpoint string
	// Local and Status are nil after an error.
	Local  *adminapi.Local
	Status *adminapi.Status
	Err    error
}

// Survey has the nodes in the order of their endpoints.
type Survey []Node

// Look asks all endpoints. The fleet must not be pinned to a cluster.
func Look(ctx context.Context, f *fleet.Fleet, endpoints []string) Survey {
	ctx, cancel := context.WithTimeout(ctx, fleet.AskTime)
	defer cancel()
	s := make(Survey, len(endpoints))
	var all sync.WaitGroup
	for i, endpoint := range endpoints {
		all.Go(func() {
			s[i].Endpoint = endpoint
			status, err := adminapi.GetStatus.Call(ctx, f.Client(endpoint), adminapi.None{})
			if err == nil {
				s[i].Local, err = adminapi.GetLocal.Call(ctx, f.Client(endpoint), adminapi.LocalRequest{})
			}
			if s[i].Err = err; err == nil {
				s[i].Status = status
			}
		})
	}
	all.Wait()
	return s
}

// Answered returns the nodes without an error.
func (s Survey) Answered() Survey {
	return slices.DeleteFunc(slices.Clone(s), func(n Node) bool { return n.Err != nil })
}

// Member returns the first node that belongs to a cluster, or the zero value.
func (s Survey) Member() Node {
	for _, n := range s.Answered() {
		if n.Status.ClusterID != "" {
			return n
		}
	}
	return Node{}
}

// Cluster returns the cluster that some of the nodes belong to, or "". It fails if they belong to several.
func (s Survey) Cluster() (id string, _ error) {
	for _, n := range s.Answered() {
		if id = cmp.Or(id, n.Status.ClusterID); n.Status.ClusterID != "" && n.Status.ClusterID != id {
			return "", &fleet.OtherClusterError{Addr: n.Endpoint, Got: n.Status.ClusterID, Want: id}
		}
	}
	return id, nil
}

// Silence returns the errors of all nodes, or nil.
func (s Survey) Silence() (all error) {
	for _, n := range s {
		all = errors.Join(all, n.Err)
	}
	return all
}

// Unready returns why nodes don't serve clients, or nil if all do.
func (s Survey) Unready() error {
	all := s.Silence()
	for _, n := range s.Answered() {
		if !n.Status.Ready {
			all = errors.Join(all, adminapi.Errorf(adminapi.CodeNotReady, "node %s reports: %s", n.Status.Node,
				n.Status.Reason))
		}
	}
	return all
}

// Create asks the first node for a cluster, whose admin is optional. None is created if a node has changed its disk
// since the survey.
//
// An error with adminapi.CodeConflict is final. After any other, look again: the cluster may exist all the same.
func (s Survey) Create(ctx context.Context, f *fleet.Fleet, admin *adminapi.PasswordRequest) (*adminapi.InitResult,
	error) {
	if err := s.Silence(); err != nil {
		return nil, err
	}
	req, alone := adminapi.InitRequest{Nodes: map[string]string{}, Admin: admin}, map[string]bool{}
	for _, n := range s {
		if other, seen := req.Nodes[n.Local.Node]; seen && other != n.Local.StorageID {
			return nil, adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: two nodes have the name %q, one of "+
				"them at %s", n.Local.Node, n.Endpoint).WithHint("give each node its own --node-id")
		}
		if req.Nodes[n.Local.Node] = n.Local.StorageID; len(n.Local.Join) == 0 {
			alone[n.Local.Node] = true
		}
	}
	if len(alone) > 1 {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: %s have no --join, so they cannot find "+
			"each other", phrase.SomeOf(slices.Sorted(maps.Keys(alone)))).
			WithHint("give all nodes the same --join, with the peer addresses of the first nodes")
	}
	ctx, cancel := context.WithTimeout(ctx, fleet.AskLong)
	defer cancel()
	return adminapi.InitCluster.Call(ctx, f.Client(s[0].Endpoint), req)
}
