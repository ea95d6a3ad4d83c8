package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// world has the nodes and the StatefulSet that a Drain and a Shrink see. test/kube runs them against real ones.
type world struct {
	mu    sync.Mutex
	nodes []adminapi.Node
	pods  int
	// left counts the requests until the Job is killed. The last one takes effect, but gets no response.
	left int
	kill func()

	release Release
	api     *API
}

func newWorld(t *testing.T, pods, want int) *world {
	w := &world{pods: pods}
	admin, kubernetes := httptest.NewServer(w), httptest.NewTLSServer(w)
	t.Cleanup(admin.Close)
	t.Cleanup(kubernetes.Close)
	address := admin.Listener.Addr().String()
	for i := range pods {
		w.nodes = append(w.nodes, adminapi.Node{Name: fmt.Sprint("vtop-", i), State: active, Alive: true, Replicas: 2,
			AdminAddr: address})
	}
	w.nodes[0].RaftRole = "leader"
	w.release = Release{Name: "vtop", Pods: make([]string, want), Fleet: fleet.New([]string{address}, nil)}
	w.api = &API{address: kubernetes.Listener.Addr().String(), tokenFile: os.DevNull, client: kubernetes.Client()}
	return w
}

func (w *world) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	answer := w.answer(r)
	if w.left--; w.left == 0 {
		w.kill()
		http.Error(out, "the Job was killed", http.StatusBadGateway)
		return
	}
	out.Header().Set("Content-Type", "application/json")
	fmt.Fprint(out, answer)
}

func (w *world) answer(r *http.Request) string {
	var i int
	_, err := fmt.Sscanf(r.URL.Path, "/v1/nodes/vtop-%d", &i)
	switch n := &w.nodes[i]; {
	case r.URL.Path == "/v1/nodes":
		list, _ := json.Marshal(w.nodes)
		return string(list)
	case r.URL.Path == "/v1/topics":
		return "[]"
	case strings.HasPrefix(r.URL.Path, appsGroup):
		return fmt.Sprintf(`{"spec": {"replicas": %d}}`, w.pods)
	case err != nil:
	case r.Method == http.MethodDelete:
		n.State = gone
		return `{"removed": true}`
	case r.Method == http.MethodPost:
		var req adminapi.DrainRequest
		_ = json.NewDecoder(r.Body).Decode(&req)
		n.State = map[bool]string{true: active, false: draining}[req.Cancel]
	case n.State == draining:
		n.Replicas = max(0, n.Replicas-1)
		return fmt.Sprintf(`{"done": %t}`, n.Replicas == 0)
	}
	return "{}"
}

func (w *world) drainTo(pods int) Step {
	d := &Drain{Release: w.release, API: w.api}
	d.Pods = make([]string, pods)
	return d.Step
}

// run repeats a step without pauses. With killAfter above 0, it stops after that many requests.
func (w *world) run(step Step, killAfter int) (err error) {
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	w.mu.Lock()
	w.left, w.kill = killAfter, kill
	w.mu.Unlock()
	for range 20 {
		var change string
		if change, err = step(ctx); ctx.Err() != nil || change == "" && err == nil {
			return ctx.Err()
		}
	}
	return cmp.Or(err, errors.New("the changes don't end"))
}

func (w *world) lastNodes() (text string) {
	for _, n := range w.nodes[fewestPods:] {
		text += fmt.Sprintf("%s:%d ", n.State, n.Replicas)
	}
	return text
}
