package kube

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// podsOf makes a pod of each word. A word with + has the new template.
func podsOf(t *testing.T, words string) (pods []pod) {
	const (
		runs   = `"containerStatuses": [{"name": "node", "state": {"running": {}}}]`
		passes = `"conditions": [{"type": "Ready", "status": "True"}], `
	)
	starting := &adminapi.Local{Reason: "no majority"}
	kinds := map[string]struct {
		status string
		local  *adminapi.Local
	}{
		"ready":    {passes + runs, &adminapi.Local{}},
		"leader":   {passes + runs, &adminapi.Local{RaftLeader: true}},
		"stopping": {passes + runs, &adminapi.Local{}},
		"silent":   {passes + runs, nil},
		"behind":   {runs, &adminapi.Local{}},
		"starting": {runs, starting},
		"retrying": {`"containerStatuses": [{"name": "node", "restartCount": 3, "state": {"running": {}}}]`, starting},
		"held":     {`"initContainerStatuses": [{"name": "maintenance", "state": {"running": {}}}]`, nil},
		"unpulled": {`"initContainerStatuses": [{"state": {"waiting": {"reason": "ErrImagePull"}}}]`, nil},
		"crashed": {`"initContainerStatuses": [{"state": {"terminated": {"exitCode": 0}}}],
			"containerStatuses": [{"name": "node", "state": {"waiting": {"reason": "CrashLoopBackOff"}},
			"lastState": {"terminated": {"exitCode": 2, "reason": "Error", "message": "starting\nwrong key\n"}}}]`, nil},
	}
	for i, word := range strings.Fields(words) {
		kind, updated := strings.CutSuffix(word, "+")
		p := pod{name: fmt.Sprint("vtop-", i), outdated: !updated, local: kinds[kind].local}
		if err := json.Unmarshal([]byte("{"+kinds[kind].status+"}"), &p.Status); err != nil {
			t.Fatal(err)
		}
		if p.Metadata.UID = p.name; kind == "stopping" {
			p.Metadata.DeletionTimestamp = "now"
		}
		p.judge(errors.New("timeout"))
		pods = append(pods, p)
	}
	return pods
}

func TestNextPod(t *testing.T) {
	for pods, want := range map[string]string{
		"ready ready ready":             "evict vtop-2",
		"ready ready leader":            "evict vtop-1",
		"ready+ ready+ leader":          "evict vtop-2",
		"ready+ ready+ ready+":          "<nil>",
		"ready+ ready+ behind+":         "vtop-2 has not caught up",
		"ready ready stopping":          "vtop-2 is stopping",
		"ready ready silent+":           "vtop-2 runs, but does not answer",
		"ready ready unpulled+":         "vtop-2 has not started: ErrImagePull",
		"ready ready crashed+":          "vtop-2 has exited with code 2 (Error): wrong key",
		"held ready ready":              "vtop-0 is starting or in maintenance",
		"crashed behind ready":          "delete vtop-0",
		"behind ready ready":            "evict vtop-0",
		"silent ready ready":            "evict vtop-0",
		"crashed crashed starting+":     "delete vtop-1",
		"unpulled+ ready+ crashed":      "delete vtop-2",
		"ready starting crashed+":       "vtop-1 does not serve",
		"ready starting retrying+":      "vtop-1 does not serve",
		"ready starting stopping":       "vtop-1 does not serve",
		"ready ready ready ready held+": "vtop-4 is starting or in maintenance",
	} {
		next, err := nextPod(podsOf(t, pods))
		got := fmt.Sprint(err)
		if next != nil {
			got = map[bool]string{true: "delete ", false: "evict "}[next.health == down] + next.name
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", pods, got, want)
		}
	}
}

// A Job that was killed can find the pods in any state.
func TestNextPod_IsSafeInEveryState(t *testing.T) {
	words := "ready leader stopping silent behind starting retrying held unpulled crashed "
	all := strings.Fields(words + strings.ReplaceAll(words, " ", "+ "))
	n := len(all)
	for i := range n * n * n {
		state := []string{all[i%n], all[i/n%n], all[i/n/n]}
		only := func(allowed string, words ...string) bool {
			return !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(strings.Fields(allowed), word) })
		}
		next, err := nextPod(podsOf(t, strings.Join(state, " ")))
		if ends := next == nil && err == nil; ends != only("ready+ leader+", state...) {
			t.Errorf("%v: the roll ends: %t", state, ends)
		}
		if next == nil {
			continue
		}
		chosen := state[Release{Name: "vtop"}.ordinal(next.name)]
		switch {
		case next.health == down && only("starting retrying unpulled crashed", chosen):
		case next.health != down && only("silent behind", chosen):
		case next.health != down && only("ready leader", chosen) && only("ready leader ready+ leader+", state...):
		default:
			t.Errorf("%v: it stops %s", state, next.name)
		}
	}
}
