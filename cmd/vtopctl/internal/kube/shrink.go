package kube

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Shrink removes the drained nodes whose pods have stopped. It leaves their volumes to the operator.
type Shrink struct {
	Release
	Namespace string
}

// Step removes one node.
func (s Shrink) Step(ctx context.Context) (string, error) {
	_, leaving, err := s.members(ctx)
	if err != nil || len(leaving) == 0 {
		return "", err
	}
	var needed []string
	for _, n := range inState(leaving, active) {
		needed = append(needed, n.Name)
	}
	if len(needed) > 0 {
		return "", blockedf("%s no pod for %s, whose volumes may have the only copy of some records: raise the value "+
			"replicas, or first run 'vtopctl node drain' for each",
			phrase.CountedAs(len(s.Pods), "replica leaves", "replicas leave"), phrase.AllOf(needed))
	}
	if err := s.checkEmpty(ctx, leaving); err != nil {
		return "", err
	}
	last := leaving[len(leaving)-1]
	if last.Alive {
		return "", fmt.Errorf("%s still runs", last.Name)
	}
	result, err := fleet.Ask(ctx, s.Fleet, fleet.AskLong, adminapi.RemoveNode, adminapi.NodeRequest{Node: last.Name})
	if err == nil && !result.Removed {
		err = fmt.Errorf("%s is not empty", last.Name)
	}
	return fmt.Sprintf("removed %s. No pod can use its volume again, so delete that: '%s'", last.Name,
		deleteClaims(s.Namespace, last.Name)), err
}

// deleteClaims returns the command that deletes the volumes of a pod. More objects can follow.
func deleteClaims(namespace, pod string) string {
	return fmt.Sprintf("kubectl -n %s delete --wait=false --ignore-not-found pvc/data-%s pvc/journal-%[2]s",
		namespace, pod)
}
