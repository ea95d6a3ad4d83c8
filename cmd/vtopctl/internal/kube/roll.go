package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// fewestToSpare is the smallest number of replicas that keeps a majority without one of them.
const fewestToSpare = 3

// listedTopics limits the names in a message.
const listedTopics = 50

// Roll replaces the pods whose template is out of date, one at a time.
type Roll struct {
	Release
	API *API
	// PauseTopics has patterns of topics that may be unavailable during a restart, because they have too few replicas.
	PauseTopics []string
	// Settle is how long all pods must have been ready before one stops. Clients need it to find the previous one again.
	Settle time.Duration
	// After, unless it is empty, names a Job that must succeed first.
	After string

	// generation is that of the StatefulSet when this process began.
	generation int64
	readySince time.Time
}

// Step stops the next pod.
func (r *Roll) Step(ctx context.Context) (string, error) {
	if r.After != "" {
		if err := r.API.checkSucceeded(ctx, r.After); err != nil {
			return "", err
		}
		r.After = ""
	}
	pods, err := r.look(ctx)
	var next *pod
	if err == nil {
		next, err = nextPod(pods)
	}
	if next == nil || next.health != ready {
		r.readySince = time.Time{}
	}
	switch {
	case next == nil && r.awaitsSetup(ctx, pods):
		return "", nil
	case next == nil:
		return "", cmp.Or(r.checkVolumes(ctx, pods), err)
	case next.health == down: // with two such pods, the budget would allow no eviction
		return fmt.Sprintf("deleted %s, which %s", next.name, next.why),
			r.API.deleteUnchanged(ctx, coreGroup, "pods", next.Metadata.identity)
	}
	if err := r.checkSafe(ctx, next.name); err != nil {
		return "", err
	}
	r.readySince = cmp.Or(r.readySince, time.Now())
	if next.health == ready && time.Since(r.readySince) < r.Settle {
		return "", fmt.Errorf("%s stops once all pods have been ready for %s", next.name, r.Settle)
	}
	return "evicted " + next.name, r.API.evict(ctx, next.podObject)
}

// awaitsSetup reports whether all pods are up to date, but have no cluster, as after a failed install. They then get
// ready only through the Job that follows the roll.
func (r *Roll) awaitsSetup(ctx context.Context, pods []pod) bool {
	if len(pods) == 0 || slices.ContainsFunc(pods, func(p pod) bool { return p.outdated || p.health != down }) {
		return false
	}
	_, empty := emptyFounders(ctx, r.Fleet, r.Pods)
	return empty
}

func (r *Roll) look(ctx context.Context) ([]pod, error) {
	set, err := r.API.statefulSet(ctx, r.Name)
	if err != nil {
		return nil, err
	}
	// Helm leaves a Job running when it stops waiting. Its arguments must not apply to the next upgrade.
	if r.generation = cmp.Or(r.generation, set.Metadata.Generation); r.generation != set.Metadata.Generation {
		return nil, blockedf("the StatefulSet %s was changed during the roll", r.Name)
	}
	if set.Spec.Replicas != len(r.Pods) {
		return nil, blockedf("the StatefulSet %s has %s, but the values have %d", r.Name,
			phrase.Counted(set.Spec.Replicas, "replica"), len(r.Pods))
	}
	if set.Status.ObservedGeneration < set.Metadata.Generation {
		return nil, fmt.Errorf("the controller of Kubernetes has not seen the new StatefulSet %s yet", r.Name)
	}
	pods, errs := make([]pod, len(r.Pods)), make([]error, len(r.Pods))
	var all sync.WaitGroup
	for i, address := range r.Pods {
		all.Go(func() { pods[i], errs[i] = r.lookAt(ctx, address, set.Status.UpdateRevision) })
	}
	all.Wait()
	return pods, cmp.Or(errs...)
}

func (r *Roll) lookAt(ctx context.Context, address, revision string) (pod, error) {
	object, err := get[podObject](ctx, r.API, coreGroup, "pods/"+podOf(address))
	if err != nil && !isNotFound(err) {
		return pod{}, err
	}
	p := pod{podObject: object, name: podOf(address), outdated: object.revision() != revision}
	local, err := askNode(ctx, r.Fleet, address, adminapi.GetLocal, adminapi.LocalRequest{})
	switch {
	case err != nil:
	case local.Node != "" && local.Node != p.name:
		err = fmt.Errorf("its name still leads to the address of %s", local.Node)
	default:
		p.local = local
	}
	if p.judge(err); p.health == down && p.local == nil {
		p.why += r.API.whyNoVolume(ctx, p.name)
	}
	return p, nil
}

// checkSafe is vtopctl node safe-to-stop, except for the topics that may pause.
func (r *Roll) checkSafe(ctx context.Context, node string) error {
	pausing, err := r.pausingTopics(ctx)
	if err != nil {
		return err
	}
	verdict, err := fleet.Ask(ctx, r.Fleet, fleet.AskTime, adminapi.GetSafeToStop, adminapi.NodeRequest{Node: node})
	if fleet.HasCode(err, adminapi.CodeNotFound) {
		return nil // it has never joined
	} else if err != nil {
		return err
	}
	reasons := slices.DeleteFunc(slices.Concat(verdict.Reasons, verdict.Unknown), func(why adminapi.Reason) bool {
		topic, _, isRange := strings.Cut(why.Subject, "/")
		return isRange && pausing[topic] || MayPause(r.PauseTopics, why.PausesTopic)
	})
	if i := slices.IndexFunc(reasons, func(why adminapi.Reason) bool { return why.Permanent }); i >= 0 {
		advice := strings.Replace(reasons[i].Hint, "--pause-topics ", "the value roll.pauseTopics: ", 1)
		return blockedf("%s cannot become safe to stop: %s: %s", node, reasons[i].Subject, advice)
	}
	if len(reasons) > 0 {
		return fmt.Errorf("%s is not safe to stop: %s", node, firstOf(reasons))
	}
	return nil
}

// pausingTopics returns the topics that cannot spare a replica. It fails unless all of them may pause, also those on
// other nodes: a roll that cannot end should not begin.
func (r *Roll) pausingTopics(ctx context.Context) (map[string]bool, error) {
	topics, err := query(ctx, r.Fleet, adminapi.ListTopics)
	pausing := map[string]bool{}
	var refused []string
	for _, t := range topics {
		if t.ReplicationFactor >= fewestToSpare {
			continue
		}
		pausing[t.Name] = true
		if !MayPause(r.PauseTopics, t.Name) {
			refused = append(refused, t.Name)
		}
	}
	if len(refused) > 0 {
		return nil, blockedf("a restart would pause the topics with fewer than three replicas: %s. Run 'vtopctl topic "+
			"alter TOPIC --replicas 3', or accept the pause in the value roll.pauseTopics", phrase.UpTo(listedTopics, refused))
	}
	return pausing, err
}

// MayPause reports whether one of the patterns of --pause-topics matches a topic. No pattern matches the empty name.
func MayPause(patterns []string, topic string) bool {
	return topic != "" && slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := path.Match(pattern, topic)
		return matches
	})
}

// checkVolumes ends the wait for pods that can never become ready, because they have the volumes of removed nodes.
func (r *Roll) checkVolumes(ctx context.Context, pods []pod) (problems error) {
	if !slices.ContainsFunc(pods, func(p pod) bool { return p.health == down && p.local != nil }) {
		return nil
	}
	nodes, _ := query(ctx, r.Fleet, adminapi.ListNodes) // without them, the roll keeps waiting
	for _, n := range inState(nodes, gone) {
		switch i := r.ordinal(n.Name); {
		case i < 0 || i >= len(pods):
		case pods[i].health != down || pods[i].local == nil || pods[i].local.StorageID == "":
			return nil // one message should name them all
		case pods[i].local.StorageID == n.StorageID:
			problems = errors.Join(problems, blockedf("%s has the volume of a removed node. Give it a new one: '%s pod/%[1]s'",
				n.Name, deleteClaims(r.API.Namespace, n.Name)))
		}
	}
	return problems
}
