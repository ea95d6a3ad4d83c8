package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/founding"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Setup waits for the pods of a release, creates its cluster once, and gives that its first user.
type Setup struct {
	Fleet  *fleet.Fleet
	Record Record
	// Pods has the admin address of each pod.
	Pods []string
	// Admin is the first user, or nil for a cluster without logins.
	Admin *adminapi.PasswordRequest
	// Enforce says that a cluster with logins must enforce ACLs.
	Enforce bool
}

// Outcome is what a Setup has found and done.
type Outcome struct {
	// Nodes are the names of the pods, which all serve.
	Nodes []string `json:"nodes"`
	// Created is true if this run has created the cluster.
	Created bool `json:"created,omitempty"`
	// CreatedUser is set if the cluster had no users.
	CreatedUser string `json:"created_user,omitempty"`
	// Problems say where the cluster is not as the values describe it.
	Problems []string `json:"problems,omitempty"`
}

// Run tries until it succeeds, or the job's time is up.
func (s Setup) Run(ctx context.Context, job Job) (out Outcome, err error) {
	_, err = job.Run(ctx, func(ctx context.Context) (string, error) { return "", s.attempt(ctx, &out) })
	return out, err
}

func (s Setup) attempt(ctx context.Context, out *Outcome) error {
	var down error
	if out.Nodes, down = s.serving(ctx); len(out.Nodes) == 0 {
		return cmp.Or(s.create(ctx, out), down)
	}
	// A pod that cannot start must not leave the others unprotected.
	if err := errors.Join(down, s.secure(ctx, out), s.Record.Restore(ctx, out.Nodes)); err != nil {
		return err
	}
	problems, err := s.checkAccess(ctx)
	out.Problems = problems
	return err
}

// create makes a cluster of the first pods, if all of them are empty and have their first volumes.
func (s Setup) create(ctx context.Context, out *Outcome) error {
	founders, empty := emptyFounders(ctx, s.Fleet, s.Pods)
	if !empty {
		return nil
	}
	if err := s.Record.Claim(ctx, founders); err != nil {
		return err
	}
	result, err := founders.Create(ctx, s.Fleet, nil)
	out.Created = out.Created || err == nil && result.Created
	return err
}

// emptyFounders returns the first pods, and reports whether they all answer while no pod belongs to a cluster.
func emptyFounders(ctx context.Context, f *fleet.Fleet, pods []string) (_ founding.Survey, empty bool) {
	all := founding.Look(ctx, f, pods)
	founders := all[:min(fewestPods, len(all))]
	return founders, founders.Silence() == nil && all.Member().Status == nil
}

// serving returns the nodes that serve clients, and a line for each other pod.
func (s Setup) serving(ctx context.Context) (nodes []string, down error) {
	for _, address := range s.Pods {
		local, err := askNode(ctx, s.Fleet, address, adminapi.GetLocal, adminapi.LocalRequest{})
		switch pod := podOf(address); {
		case err != nil:
			down = errors.Join(down, fmt.Errorf("%s: %s", pod, s.whySilent(ctx, pod, err)))
		case local.Reason != "":
			down = errors.Join(down, fmt.Errorf("%s: %s", pod, local.Reason))
		default:
			nodes = append(nodes, local.Node)
		}
	}
	return nodes, down
}

// whySilent explains a pod that does not answer. Kubernetes knows more if its node has no process.
func (s Setup) whySilent(ctx context.Context, pod string, noAnswer error) string {
	object, err := get[podObject](ctx, s.Record.API, coreGroup, "pods/"+pod)
	if err != nil || object.container(nodeContainer).State.Running != nil {
		return noAnswer.Error()
	}
	return "it " + object.whyNotRunning() + s.Record.API.whyNoVolume(ctx, pod)
}
