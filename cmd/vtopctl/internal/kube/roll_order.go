package kube

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// This file decides which pod a roll replaces next. It is pure.

// The containers of a node's pod, as the chart names them.
const (
	nodeContainer        = "node"
	maintenanceContainer = "maintenance"
)

type health int

const (
	// absent: the pod is stopping, or does not exist. Its successor will have the current template.
	absent health = iota
	// held: an operator keeps the pod in maintenance.
	held
	// down: the node has no process, or says itself that it does not serve. No range counts on it.
	down
	// unready: the node may count for some majorities, but not yet for all.
	unready
	ready
)

// pod is what Kubernetes and the node itself report.
type pod struct {
	podObject
	name     string
	outdated bool
	health   health
	// why completes a sentence that begins with the name. It is empty for a ready pod.
	why string
	// local is nil if the node does not answer.
	local *adminapi.Local
}

// judge sets the health. noAnswer is the error that left local nil.
func (p *pod) judge(noAnswer error) {
	passesProbe := p.condition("Ready").Status == "True"
	switch {
	case p.Metadata.UID == "":
		p.health, p.why = absent, "does not exist yet"
	case p.Metadata.DeletionTimestamp != "":
		p.health, p.why = absent, "is stopping; if that lasts, check its machine"
	case p.container(maintenanceContainer).State.Running != nil:
		p.health, p.why = held, "is starting or in maintenance: see kubectl logs "+p.name+" -c "+maintenanceContainer
	case p.local == nil && p.container(nodeContainer).State.Running == nil:
		p.health, p.why = down, p.whyNotRunning()
	case p.local == nil:
		p.health, p.why = unready, "runs, but does not answer: "+noAnswer.Error()
	case p.local.Reason != "":
		p.health, p.why = down, "does not serve: "+p.local.Reason
	case !passesProbe:
		p.health, p.why = unready, "has not caught up: see vtopctl status"
	default:
		p.health = ready
	}
}

// nextPod returns the outdated pod to replace, or an error with the pods to wait for, or neither at the end of a roll.
//
// Pods that are not ready come first, because the new template may be what they need. A ready pod stops only while all
// are ready, the Raft leader's last.
func nextPod(pods []pod) (*pod, error) {
	var waiting error
	var next *pod
	for i, p := range pods {
		if p.health != ready {
			waiting = errors.Join(waiting, fmt.Errorf("%s %s", p.name, p.why))
		}
		if p.outdated && p.health >= down && (next == nil || p.rank() <= next.rank()) {
			next = &pods[i]
		}
	}
	if waiting == nil || next != nil && next.health != ready && !templateInDoubt(pods) {
		return next, nil
	}
	return nil, waiting
}

func (p pod) rank() int {
	if p.health == ready && p.local.RaftLeader {
		return int(ready) + 1
	}
	return int(p.health)
}

// templateInDoubt reports whether a pod has the new template, but none has shown that it can start. Even a pod that is
// down must then keep its old one: it may be back in a moment, and be needed for the majority.
//
// To be ready would be too much to ask. After the failure of most pods, the first new one needs a second.
func templateInDoubt(pods []pod) bool {
	tried := slices.ContainsFunc(pods, func(p pod) bool { return p.health == absent || !p.outdated && p.health != held })
	return tried && !slices.ContainsFunc(pods, func(p pod) bool {
		runs := p.health >= down && p.local != nil && p.container(nodeContainer).RestartCount == 0
		return !p.outdated && (p.health == ready || runs)
	})
}
