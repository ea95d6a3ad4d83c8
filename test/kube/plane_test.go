//go:build cluster

package kube

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/netns"
	"github.com/vtop-log/vtop/test/kube/internal/standin"
)

const (
	limit      = 4 * time.Minute
	nameServer = "127.0.0.53"
	adminToken = "token-of-the-test"
)

// The settings of CoreDNS that kubeadm installs. The argument is the time of its cache, in seconds.
const corefile = `cluster.local {
	bind ` + nameServer + `
	kubernetes {
		kubeconfig kubeconfig test
		ttl %[1]d
	}
	cache %[1]d
}
. {
	bind ` + nameServer + `
	template ANY ANY {
		rcode NXDOMAIN
	}
}
`

// Every namespace enforces the profile "restricted".
const admission = `{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration", "plugins": [
	{"name": "PodSecurity", "configuration": {"apiVersion": "pod-security.admission.config.k8s.io/v1",
		"kind": "PodSecurityConfiguration", "defaults": {"enforce": "restricted"}}}]}`

const kubeconfig = `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
	"clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443", "certificate-authority": "pki/ca.crt"}}],
	"users": [{"name": "test", "user": {"token": "` + adminToken + `"}}],
	"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": "vtop"}}]}`

// plane is a Kubernetes cluster with six machines in three zones. Its default namespace is vtop.
type plane struct {
	t *testing.T
	// dir is the working directory of all commands. It has a link to packaging/.
	dir string
	env []string
}

type planeOptions struct {
	// addOns installs cert-manager and the resources of the Prometheus Operator.
	addOns bool
	// zoneLabels gives pods the zone of their machine, as Kubernetes does from 1.35 on.
	zoneLabels bool
	// quickDNS caches names for 2 seconds, instead of kubeadm's 30 that each new pod costs. It is for tests with many
	// restarts that are not about old addresses.
	quickDNS bool
}

// onPlane runs a test in new network, mount and process namespaces, so nothing of it outlasts it.
func onPlane(t *testing.T, opt planeOptions, test func(k *plane)) {
	harness.NeedRoot(t, "running pods")
	kubernetes := kubernetesDir(t)
	path := []string{must(filepath.Abs("testdata")), helmDir(t), kubernetes}
	if opt.addOns {
		path = append(path, addOnsDir())
	}
	t.Parallel()
	if !netns.Isolate(t, syscall.CLONE_NEWNS|syscall.CLONE_NEWPID) {
		return
	}
	syscall.Umask(0o022)
	k := &plane{t: t, dir: t.TempDir()}
	k.env = []string{"HOME=" + k.dir, "KUBECONFIG=" + k.dir + "/kubeconfig", "KUBECTL=" + kubernetes + "/kubectl",
		"STANDIN=" + k.dir, "PATH=" + strings.Join(append(path, k.dir+"/programs", os.Getenv("PATH")), ":")}
	k.prepare(opt)
	k.start(opt)
	t.Cleanup(k.explainFailure)
	test(k)
}

func (k *plane) prepare(opt planeOptions) {
	cacheSeconds := 30
	if opt.quickDNS {
		cacheSeconds = 2
	}
	for name, content := range map[string]string{"Corefile": fmt.Sprintf(corefile, cacheSeconds),
		"admission.json": admission, "kubeconfig": kubeconfig, "tokens": adminToken + ",test,test,system:masters",
		"resolv.conf": "nameserver " + nameServer + "\n"} {
		k.write(name, content)
	}
	k.sh(`mount --make-rprivate /; mount -t proc proc /proc; mount --bind resolv.conf /etc/resolv.conf
		ip route add local ` + standin.PodNetwork + ` dev lo; ip route add local ` + standin.ServiceNetwork + ` dev lo`)
	k.sh(fmt.Sprintf("ln -s %q .; install -D -t programs %q %q", must(filepath.Abs("../../packaging")),
		harness.Binary(k.t, "vtopd"), harness.Binary(k.t, "vtopctl")))
	k.sh("vtopctl cert init --dir pki; vtopctl cert issue api --dir pki --server --host 127.0.0.1")
}

func (k *plane) start(opt planeOptions) {
	k.serve("etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379")
	k.serve(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1
		--endpoint-reconciler-type none --service-cluster-ip-range ` + standin.ServiceNetwork + `
		--cert-dir pki --tls-cert-file pki/api.crt --tls-private-key-file pki/api.key
		--token-auth-file tokens --authorization-mode RBAC --service-account-issuer https://vtop.test
		--service-account-key-file pki/api.crt --service-account-signing-key-file pki/api.key
		--admission-control-config-file admission.json --disable-admission-plugins TaintNodesByCondition
		--feature-gates PodTopologyLabelsAdmission=` + strconv.FormatBool(opt.zoneLabels))
	k.eventually("kubectl get --raw /readyz")
	const client = " --kubeconfig kubeconfig --leader-elect=false --secure-port 0"
	k.serve("kube-scheduler" + client)
	k.serve("kube-controller-manager" + client + ` --root-ca-file pki/ca.crt --flex-volume-plugin-dir plugins
		--controllers statefulset,deployment,replicaset,job,disruption,endpointslice,namespace,garbagecollector
		--controllers serviceaccount,root-ca-cert-publisher,persistentvolume-binder,pvc-protection,pv-protection`)
	k.serve("coredns")
	if opt.addOns {
		k.sh(fmt.Sprintf("kubectl create -f %q", addOnsDir()))
		k.eventually("kubectl wait crd --all --for condition=Established")
		k.serve("certmanager")
	}
	standin.Start(k.t, standin.Config{
		API: standin.API{Host: "127.0.0.1", Port: "6443", Token: adminToken, Client: &http.Client{Timeout: time.Minute,
			Transport: &http.Transport{TLSClientConfig: k.trusting("pki/ca.crt"), ForceAttemptHTTP2: true}}},
		Dir: k.dir, Programs: k.dir + "/programs", DNS: nameServer, Zones: []string{"a", "a", "b", "b", "c", "c"},
	})
}

func (k *plane) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = k.dir, k.env, time.Second
	return cmd
}

// serve runs a program until the test ends.
func (k *plane) serve(line string) {
	words := strings.Fields(line)
	cmd := k.command(context.Background(), "exec "+strings.Join(words, " "))
	must(external.Start(k.t, cmd, filepath.Join(k.dir, words[0]+".log")))
}

// try returns the standard output of a script. An error has all its output.
func (k *plane) try(script string) (string, error) {
	ctx, cancel := harness.WithLimit(context.Background(), 2*limit)
	defer cancel()
	out, err := k.command(ctx, script).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w:\n%s%s", err, out, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (k *plane) sh(script string) string {
	k.t.Helper()
	out, err := k.try(script)
	if err != nil {
		k.t.Fatalf("%s: %v", script, err)
	}
	return out
}

// fails runs a script that must fail, and print the texts.
func (k *plane) fails(script string, texts ...string) {
	k.t.Helper()
	out, err := k.try(script)
	if err == nil {
		k.t.Fatalf("%s did not fail:\n%s", script, out)
	}
	contains(k.t, err.Error(), texts...)
}

// eventually repeats a script until it succeeds, and prints the texts.
func (k *plane) eventually(script string, texts ...string) {
	k.t.Helper()
	harness.Eventually(k.t, limit, script, func() error {
		out, err := k.try(script)
		if err == nil && slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
			err = fmt.Errorf("want %q in:\n%s", texts, out)
		}
		if err != nil {
			time.Sleep(time.Second) // kubectl is expensive
		}
		return err
	})
}

func (k *plane) write(name, content string) {
	must(0, os.WriteFile(filepath.Join(k.dir, name), []byte(content), 0o600))
}

func (k *plane) trusting(caFile string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(filepath.Join(k.dir, caFile))))
	return &tls.Config{RootCAs: roots}
}

func (k *plane) explainFailure() {
	if k.t.Failed() {
		k.t.Log(k.try("kubectl get events -A --field-selector type=Warning; tail -n 20 logs/*/*"))
	}
}
