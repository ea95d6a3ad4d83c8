package kube

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestCheckSidecar_NamesOnlyAClassicOne(t *testing.T) {
	wantError(t, CheckSidecar(`{"initContainers": ["istio-init"], "containers": ["istio-proxy"]}`), "istio-proxy")
	for _, status := range []string{"", `{"initContainers": ["istio-init", "istio-proxy"], "containers": null}`} {
		if err := CheckSidecar(status); err != nil {
			t.Errorf("%q: %v", status, err)
		}
	}
}

func TestPod_ASidecarHidesNoCause(t *testing.T) {
	const sidecar = `{"name": "istio-proxy", "ready": true, "state": {"running": {}}}`
	for container, want := range map[string]string{
		`{"name": "node", "state": {"terminated": {"exitCode": 2}}}`: "has exited with code 2",
		`{"name": "maintenance", "state": {"running": {}}}`:          "its container maintenance",
	} {
		var p podObject
		err := json.Unmarshal([]byte(`{"status": {"initContainerStatuses": [`+sidecar+", "+container+"]}}"), &p)
		if got := p.whyNotRunning(); err != nil || !strings.Contains(got, want) {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}
