//go:build cluster

package kube

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These tests need only Helm. They check what the chart renders for Argo CD, OpenShift and service meshes.

// renderInParent runs "helm template" for a chart that has these values for its subchart vtop.
func renderInParent(t *testing.T, values string) string {
	dir := t.TempDir()
	must(0, os.CopyFS(filepath.Join(dir, "charts/vtop"), os.DirFS(chart)))
	for name, text := range map[string]string{"values.yaml": "vtop: {" + values + "}",
		"Chart.yaml": "{apiVersion: v2, name: parent, version: 1.0.0, dependencies: [{name: vtop, version: '*'}]}"} {
		must(0, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	cmd := exec.Command(helmDir(t)+"/helm", "template", "vtop", dir)
	cmd.Env = []string{"HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", values, err, out)
	}
	return string(out)
}

func named(rendered, name string) manifest {
	all := manifests(rendered)
	return all[slices.IndexFunc(all, func(m manifest) bool { return m.String() == name })]
}

func TestChart_OrdersTheWavesOfArgoCD(t *testing.T) {
	const others = `keysSecret: k, tls: {enabled: true}, logins: {enabled: true},
  serviceAccount: {create: false, name: own},
  extraVolumes: [{name: own, configMap: {name: own}}], extraVolumeMounts: [{name: own, mountPath: /own}],
  extraEnv: [{name: A, valueFrom: {secretKeyRef: {name: own, key: a}}}]`
	for name, rendered := range map[string]string{"alone": must(render(t, production, "")),
		"with other objects": must(render(t, "", "{"+others+"}")), "in a parent": renderInParent(t, others)} {
		order := func(name string) int { return named(rendered, name).order() }
		steps := []string{"Job/vtop-check", "Job/vtop-drain", "Issuer/vtop-root", "Certificate/vtop-ca", "Issuer/vtop-ca",
			"StatefulSet/vtop"}
		for i, step := range steps[1:] {
			if order(steps[i]) >= order(step) {
				t.Errorf("%s: %s does not come before %s", name, steps[i], step)
			}
		}
		// Wave 0 may have the objects that these need, and pods that need the cluster to become healthy.
		for _, step := range []string{"StatefulSet/vtop", "Certificate/vtop-0", "Job/vtop-roll", "Job/vtop-setup",
			"Job/vtop-files", "Job/vtop-shrink", "Deployment/vtop-console", "ConfigMap/vtop-values"} {
			if order(step) != 0 {
				t.Errorf("%s: %s is in wave %d, want 0", name, step, order(step))
			}
		}
		if need := regexp.MustCompile(`\bown\b|secret:|secretKeyRef`).FindString(
			named(rendered, "Job/vtop-check").text); need != "" {
			t.Errorf("%s: the check needs %q, which may not exist yet", name, need)
		}
		contains(t, named(rendered, "Job/vtop-files").text, "--check-config", "key: gossip-key}")
	}
}

func TestChart_AChangeOfAHookStartsASync(t *testing.T) {
	before := must(render(t, production, ""))
	for _, values := range []string{"roll: {pauseTopics: [a]}", "roll: {settleSeconds: 1}", "jobs: {timeoutSeconds: 900}",
		"jobs: {resources: {limits: {memory: 1Gi}}}", "jobs: {podLabels: {a: b}}", "logins: {enforceACLs: false}",
		"restoring: true", "confirmChanges: [replicas]", "confirmChanges: [store.url]"} {
		after := must(render(t, production, values))
		if slices.Equal(compared(before), compared(after)) {
			t.Errorf("%s changes only hooks", values)
		}
		for _, pods := range []string{"StatefulSet/vtop", "Deployment/vtop-console"} {
			if named(before, pods) != named(after, pods) {
				t.Errorf("%s changes %s", values, pods)
			}
		}
	}
}

func TestChart_AParentNeedsNoNull(t *testing.T) {
	for _, c := range []struct {
		values, pattern string
		want            int
	}{
		{"", `(runAsUser|runAsGroup|fsGroup): 65532`, 27},
		{"openShift: true", `(runAsUser|runAsGroup|fsGroup):`, 0},
		{"openShift: true", `runAsNonRoot: true`, 9},
		{"openShift: true, podSecurityContext: {fsGroup: 1000680000}", `fsGroup: 1000680000`, 9},
		{"jobs: {resources: {limits: {memory: ''}}}, console: {resources: {limits: {memory: ''}}}", `limits: \{\}`, 8},
		{"resources: {requests: {cpu: ''}}", `requests:\s+memory: 256Mi`, 2},
		{"settings: {log-format: null}", `VTOP_LOG_FORMAT`, 0},
	} {
		if got := len(regexp.MustCompile(c.pattern).FindAllString(renderInParent(t, c.values), -1)); got != c.want {
			t.Errorf("%s: %s occurs %d times, want %d", c.values, c.pattern, got, c.want)
		}
	}
}

func TestChart_NoSidecarKeepsAJobRunning(t *testing.T) {
	const meshed = `podLabels: {sidecar.istio.io/inject: "true"}, podAnnotations: {linkerd.io/inject: enabled}`
	rendered := must(render(t, "", "{"+meshed+"}"))
	// The nodes may refuse a pod that is not in the mesh.
	inMesh := []string{`sidecar.istio.io/inject: "true"`, "linkerd.io/inject: enabled",
		`sidecar.istio.io/nativeSidecar: "true"`, `linkerd.io/proxy-enable-native-sidecar: "true"`}
	for _, job := range []string{"drain", "roll", "setup", "shrink"} {
		contains(t, named(rendered, "Job/vtop-"+job).text, append(inMesh, "sidecar.istio.io/status")...)
	}
	contains(t, must(render(t, "--show-only templates/test.yaml", "{"+meshed+"}")), inMesh...)
	check := named(rendered, "Job/vtop-check").text
	contains(t, check, `sidecar.istio.io/inject: "false"`, "linkerd.io/inject: disabled")
	if strings.Contains(check, inMesh[0]) || strings.Contains(check, inMesh[1]) {
		t.Errorf("the check is in the mesh:\n%s", check)
	}

	own := must(render(t, "", `{podAnnotations: {a: b},
  jobs: {podAnnotations: {a: "", sidecar.istio.io/nativeSidecar: x}}}`))
	contains(t, named(own, "Job/vtop-roll").text, ` a: ""`, "nativeSidecar: x")
	contains(t, named(own, "StatefulSet/vtop").text, " a: b")
}
