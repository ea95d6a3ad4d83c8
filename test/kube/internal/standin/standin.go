// Package standin plays the machines of a Kubernetes cluster for a real control plane. A kubelet would change the whole
// machine.
//
// It provisions volumes (storage.go), runs pods (pod.go) with their files (volumes.go) and real programs
// (container.go), and forwards the addresses of Services (services.go). All pods share the caller's network namespace,
// and each has its own address there. It enforces neither resources nor network policies, and pulls no image.
package standin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/wait"
)

// The networks of pods and Services, which the caller must route to loopback.
const (
	PodNetwork     = "10.244.0.0/16"
	ServiceNetwork = "10.96.0.0/24"
)

const (
	zoneLabel = "topology.kubernetes.io/zone"
	tick      = 250 * time.Millisecond
)

// Config says where the stand-in finds its cluster.
type Config struct {
	API API
	// Dir receives the volumes, the logs as logs/NAMESPACE/POD.CONTAINER, and a script for each container as
	// exec/NAMESPACE/POD.CONTAINER, which runs a command in it.
	Dir string
	// Programs is /usr/bin of each container, unless Dir has images/TAG for its image. DNS is its name server.
	Programs, DNS string
	// Zones has the zone of each machine.
	Zones []string
}

type machines struct {
	Config
	t       testing.TB
	running sync.WaitGroup
	// stops has a function for each pod that was ever started, by its UID. Only sync uses it and the proxies.
	stops   map[string]context.CancelCauseFunc
	proxies map[string]net.Listener
}

// Start registers the machines, and runs their pods until the test ends.
func Start(t testing.TB, cfg Config) {
	m := &machines{Config: cfg, t: t, stops: map[string]context.CancelCauseFunc{}, proxies: map[string]net.Listener{}}
	if err := errors.Join(m.register(m.serveLogs()), m.createStorageClass()); err != nil {
		t.Fatal(err)
	}
	m.running.Go(func() {
		for wait.Sleep(t.Context(), tick) == nil {
			if err := errors.Join(m.provision(), m.syncPods(), m.syncServices()); err != nil {
				t.Log("stand-in:", err)
			}
		}
		for _, proxy := range m.proxies {
			_ = proxy.Close()
		}
	})
	t.Cleanup(m.running.Wait)
}

func (m *machines) register(port int) (err error) {
	for i, zone := range m.Zones {
		err = errors.Join(err, m.API.create("/api/v1/nodes", fmt.Sprintf(`{
			"metadata": {"name": "machine-%d", "labels": {"kubernetes.io/hostname": "machine-%[1]d", %q: %q}},
			"status": {"capacity": {"cpu": "8", "memory": "32Gi", "pods": "100"},
				"conditions": [{"type": "Ready", "status": "True"}],
				"addresses": [{"type": "InternalIP", "address": "10.244.0.1"}],
				"daemonEndpoints": {"kubeletEndpoint": {"Port": %d}}}}`, i, zoneLabel, zone, port)))
	}
	return err
}

// serveLogs answers the API server's requests for "kubectl logs".
func (m *machines) serveLogs() (port int) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, m.logFile(r.PathValue("namespace"), r.PathValue("pod"), r.PathValue("container")))
	})
	listener, err := net.Listen("tcp", "10.244.0.1:0")
	if err != nil {
		m.t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	server.StartTLS()
	m.t.Cleanup(server.Close)
	return listener.Addr().(*net.TCPAddr).Port
}

func (m *machines) logFile(namespace, pod, container string) string {
	return filepath.Join(m.Dir, "logs", namespace, pod+"."+container)
}

// syncPods starts the pods that were scheduled, and stops those that were deleted. No address is used twice.
func (m *machines) syncPods() error {
	pods, err := get[list[podObject]](m.API, "/api/v1/pods")
	if err != nil {
		return err
	}
	gone := maps.Clone(m.stops)
	for _, object := range pods.Items {
		uid := object.Metadata.UID
		if delete(gone, uid); object.Spec.NodeName == "" {
			continue
		}
		if m.stops[uid] == nil {
			n := len(m.stops)
			p := &pod{podObject: object, machines: m, ip: fmt.Sprintf("10.244.%d.%d", 1+n/200, 1+n%200)}
			ctx, stop := context.WithCancelCause(m.t.Context())
			m.stops[uid] = stop
			m.running.Go(func() { p.run(ctx) })
		}
		if grace := object.Metadata.DeletionGracePeriodSeconds; grace > 0 {
			m.stops[uid](deleted(time.Duration(grace) * time.Second))
		}
	}
	for _, stop := range gone {
		stop(deleted(0))
	}
	return nil
}

// deleted ends the context of a pod. It is the time between SIGTERM and SIGKILL.
type deleted time.Duration

func (deleted) Error() string { return "the pod was deleted" }
