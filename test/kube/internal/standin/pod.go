package standin

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/vtop-log/vtop/wait"
)

const restartPause = 3 * time.Second

// pod runs one pod. Only its own goroutine uses it.
type pod struct {
	podObject
	*machines
	ip string
	// dirs has the directory of each volume, and projected the files that were last written there.
	dirs      map[string]string
	projected map[string]map[string]string
	token     string
	restarts  int
	// initializing is the init container that runs. lastExit is the state in which the main container has last ended.
	initializing, lastExit string
	reported               string
}

// run returns when the pod is deleted.
func (p *pod) run(ctx context.Context) {
	if len(p.Spec.Containers) != 1 {
		p.t.Errorf("pod %s: the stand-in runs only one container", p.Metadata.Name)
		return
	}
	p.dirs, p.projected = map[string]string{}, map[string]map[string]string{}
	active := ctx
	if seconds := p.Spec.ActiveDeadlineSeconds; seconds > 0 {
		var cancel context.CancelFunc
		active, cancel = context.WithTimeout(ctx, time.Duration(seconds)*time.Second)
		defer cancel()
	}
	phase, code := "Succeeded", p.runContainers(active)
	if code != 0 {
		phase = "Failed"
	}
	p.report(phase, false, fmt.Sprintf(`"terminated": {"exitCode": %d}`, code))
	<-ctx.Done()
	_, _ = p.API.send(http.MethodDelete, p.path("pods", p.Metadata.Name), // it may be gone
		fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, p.Metadata.UID))
}

// runContainers returns the exit code of the last one.
func (p *pod) runContainers(ctx context.Context) (code int) {
	if err := p.addCloudIdentity(); err != nil {
		p.t.Log("stand-in:", err)
	}
	for i, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		isInit := i < len(p.Spec.InitContainers)
		for {
			process, err := p.start(ctx, c)
			if code = 137; err != nil {
				p.report("Pending", false, fmt.Sprintf(`"waiting": {"reason": "ContainerCreating", "message": %q}`, err))
			} else if code = p.watch(process, c, isInit); code == 0 && isInit {
				break
			} else if p.Spec.RestartPolicy == "Never" || ctx.Err() != nil {
				return code
			} else if p.restarts++; !isInit {
				p.lastExit = fmt.Sprintf(`"terminated": {"exitCode": %d, "reason": "Error", "message": %s}`, code, p.endOfLog(c))
				p.report("Running", false, `"waiting": {"reason": "CrashLoopBackOff"}`)
			}
			if wait.Sleep(ctx, restartPause) != nil {
				return code
			}
		}
	}
	return code
}

// endOfLog returns, as JSON, what a kubelet reports with FallbackToLogsOnError.
func (p *pod) endOfLog(c container) []byte {
	log, _ := os.ReadFile(p.logFile(p.Metadata.Namespace, p.Metadata.Name, c.Name))
	text, _ := json.Marshal(string(log[max(0, len(log)-2048):]))
	return text
}

// watch probes a container and renews its files until it exits. It is ready while all its probes pass, and none of
// them kills it.
func (p *pod) watch(process *exec.Cmd, c container, isInit bool) (code int) {
	if isInit {
		p.initializing = c.Name
		defer func() { p.initializing = "" }()
	}
	exited := make(chan error)
	go func() { exited <- process.Wait() }()
	for {
		if isInit {
			p.report("Pending", false, `"waiting": {"reason": "PodInitializing"}`)
		} else {
			p.report("Running", p.passes(c.StartupProbe) && p.passes(c.LivenessProbe) && p.passes(c.ReadinessProbe),
				`"running": {}`)
		}
		select {
		case <-exited:
			if code = process.ProcessState.ExitCode(); code < 0 {
				return 137
			}
			return code
		case <-time.After(2 * time.Second):
			_ = p.prepareVolumes() // if a Secret is missing, the old files stay
		}
	}
}

// Like a kubelet, prober has no certificate and verifies none.
var prober = &http.Client{Timeout: 5 * time.Second,
	Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

func (p *pod) passes(probe *probe) bool {
	if probe == nil {
		return true
	}
	at := probe.HTTPGet
	resp, err := prober.Get(fmt.Sprintf("%s://%s:%d%s", at.Scheme, p.ip, at.Port, at.Path))
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// report sets the pod's status. state is that of its container.
func (p *pod) report(phase string, ready bool, state string) {
	c := p.Spec.Containers[0]
	var initStatus string
	if p.initializing != "" {
		initStatus = fmt.Sprintf(`{"name": %q, "state": {"running": {}}}`, p.initializing)
	}
	status := fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {"phase": %q, "podIP": %q, "podIPs": [{"ip": %[3]q}],
		"conditions": [{"type": "Ready", "status": %q}], "initContainerStatuses": [%s],
		"containerStatuses": [{"name": %q, "image": %q, "ready": %t, "restartCount": %d, "state": {%s},
			"lastState": {%s}}]}}`,
		p.Metadata.UID, phase, p.ip, map[bool]string{true: "True", false: "False"}[ready], initStatus, c.Name, c.Image,
		ready, p.restarts, state, p.lastExit)
	if status == p.reported {
		return
	}
	if _, err := p.API.send(http.MethodPatch, p.path("pods", p.Metadata.Name)+"/status", status); err == nil {
		p.reported = status
	}
}

func (p *pod) path(kind, name string) string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/" + kind + "/" + name
}

// addCloudIdentity gives the pod the role of its service account, as the webhook of EKS does.
func (p *pod) addCloudIdentity() error {
	account, err := get[object](p.API, p.path("serviceaccounts", p.Spec.ServiceAccountName))
	if role := account.Metadata.Annotations["eks.amazonaws.com/role-arn"]; role != "" {
		const dir = "/var/run/secrets/eks.amazonaws.com/serviceaccount"
		p.Spec.Volumes = append(p.Spec.Volumes, volume{Name: "aws-iam-token",
			Projected: &projection{DefaultMode: 0o640, Sources: []source{{ServiceAccountToken: &token{Path: "token"}}}}})
		c := &p.Spec.Containers[0]
		c.VolumeMounts = append(c.VolumeMounts, mount{Name: "aws-iam-token", MountPath: dir, ReadOnly: true})
		c.Env = append(c.Env, variable{Name: "AWS_ROLE_ARN", Value: role},
			variable{Name: "AWS_WEB_IDENTITY_TOKEN_FILE", Value: dir + "/token"})
	}
	return err
}
