package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// The types of this file have the fields of Kubernetes's objects that the Jobs read.

type statefulSet struct {
	Metadata struct {
		identity
		Generation  int64
		Annotations map[string]string
	}
	Spec   struct{ Replicas int }
	Status struct {
		ObservedGeneration int64
		UpdateRevision     string
	}
}

// changes reports whether the StatefulSet was applied with another text for this value of the chart.
func (s statefulSet) changes(value, text string) bool {
	was := s.Metadata.Annotations["vtop/"+value]
	return was != "" && was != text
}

func (a *API) statefulSet(ctx context.Context, name string) (statefulSet, error) {
	return get[statefulSet](ctx, a, appsGroup, "statefulsets/"+name)
}

type podObject struct {
	Metadata struct {
		identity
		Labels map[string]string
	}
	Status struct {
		Conditions                               []condition
		InitContainerStatuses, ContainerStatuses []containerStatus
	}
}

type condition struct{ Type, Status, Message string }

type containerStatus struct {
	Name             string
	Ready            bool
	RestartCount     int
	State, LastState containerState
}

type containerState struct {
	Running    *struct{}
	Waiting    *struct{ Reason, Message string }
	Terminated *struct {
		ExitCode        int
		Reason, Message string
	}
}

func (p podObject) revision() string { return p.Metadata.Labels["controller-revision-hash"] }

func (p podObject) condition(kind string) condition {
	for _, c := range p.Status.Conditions {
		if c.Type == kind {
			return c
		}
	}
	return condition{}
}

// container returns the zero value for one that has no status yet.
func (p podObject) container(name string) containerStatus {
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if c.Name == name {
			return c
		}
	}
	return containerStatus{}
}

// whyNotRunning explains a pod whose node has no process.
func (p podObject) whyNotRunning() string {
	if c := p.condition("PodScheduled"); c.Status == "False" {
		return "has no machine: " + c.Message
	}
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		ended := c.State.Terminated
		if c.State.Waiting != nil {
			ended = c.LastState.Terminated
		}
		switch {
		case ended != nil && ended.ExitCode != 0:
			log := strings.TrimSpace(ended.Message)
			return fmt.Sprintf("has exited with code %d (%s): %s", ended.ExitCode, ended.Reason,
				log[strings.LastIndex(log, "\n")+1:])
		case c.State.Waiting != nil:
			return strings.TrimSpace("has not started: " + c.State.Waiting.Reason + " " + c.State.Waiting.Message)
		case c.State.Running != nil && c.Ready: // a sidecar
		case c.State.Running != nil:
			return "waits for its container " + c.Name
		}
	}
	return "has not started"
}

// evict stops a pod if the disruption budget allows it. It never hits the pod's successor.
func (a *API) evict(ctx context.Context, p podObject) error {
	_, err := a.send(ctx, request{method: http.MethodPost, group: coreGroup,
		object: "pods/" + p.Metadata.Name + "/eviction",
		body: fmt.Appendf(nil, `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q},
			"deleteOptions": {"preconditions": {"uid": %q}}}`, p.Metadata.Name, p.Metadata.UID)})
	return err
}

// CheckSidecar returns an error if Istio has added a container that keeps the pod of a Job running. status is the pod's
// annotation sidecar.istio.io/status, which lists a native sidecar as an init container.
func CheckSidecar(status string) error {
	var added struct{ Containers []string }
	if json.Unmarshal([]byte(status), &added) != nil || len(added.Containers) == 0 {
		return nil
	}
	return fmt.Errorf("this Job will not end, because Istio has added %s as a classic sidecar. The chart asks for a "+
		"native one, which needs Istio 1.24. Upgrade Istio, or put sidecar.istio.io/inject: 'false' into the value "+
		"podLabels, which takes all pods out of the mesh", added.Containers[0])
}
