//go:build cluster

package kube

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestProduction_LosesNoRecordWhilePodsChange(t *testing.T) {
	onPlane(t, planeOptions{addOns: true, zoneLabels: true}, func(k *plane) {
		k.installProduction("")
		k.followNotes()
		contains(t, k.sh("helm test vtop --logs"), "hello from helm test")
		cluster := k.waitHealthy(3)
		checkClosedToStrangers(k)
		checkMonitoring(k)
		k.fails("helm upgrade vtop packaging/chart --set replicas=3", "tls.enabled: ", "logins.enabled: ", "store.url: ")

		l := k.startLoad(k.asAdmin()...)
		l.during("a certificate is renewed", func() { renewCertificate(k) })
		l.survives("all pods get new addresses", func() { killAllPods(k) })
		l.survives("a pod loses its volume", func() { replaceVolume(k) })
		l.during("three pods become five", func() { addPods(k) })
		l.verify()

		if got := k.waitHealthy(5); got != cluster {
			t.Errorf("the cluster is %s, want %s", got, cluster)
		}
		checkRacks(k)
		k.sh(ctl + "backup now; " + ctl + "backup verify --store-identity")

		t.Log("the manual's remedy for a lost CA")
		k.sh("kubectl delete secret vtop-ca")
		k.eventually("! " + ctl + "status")
		k.sh("kubectl get secrets -o name | grep -e -tls$ | xargs kubectl delete")
		k.deletePods("vtop-4")
		k.waitHealthy(5)
	})
}

// installProduction follows the manual, with more lines in production.yaml.
func (k *plane) installProduction(values string) {
	bucket, sts := startCloud(k)
	k.write("production.yaml", strings.Replace(doctest.Read(k.t, "packaging/chart/production.yaml"),
		"s3://YOUR-BUCKET/vtop?region=eu-west-1", bucket, 1)+values+
		"extraEnv: [{name: AWS_ENDPOINT_URL_STS, value: '"+sts+"'}]\n")
	k.sh(k.manual("Install for production"))
}

func (k *plane) asAdmin() []kgo.Opt {
	k.sh(`kubectl get secret vtop-ca -o 'jsonpath={.data.ca\.crt}' | base64 -d > ca.crt`)
	return []kgo.Opt{kgo.DialTLSConfig(k.trusting("ca.crt")), k.adminLogin()}
}

func (k *plane) adminLogin() kgo.Opt {
	return kgo.SASL(scram.Auth{User: "admin", Pass: k.sh("cat keys/admin-password")}.AsSha512Mechanism())
}

// startCloud serves a bucket, and an STS that gives its keys only for a token of the chart's service account.
func startCloud(k *plane) (bucket, sts string) {
	const session = "session-of-the-role"
	s3 := faultys3.Start(k.t)
	s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		if r.Header.Get("X-Amz-Security-Token") == session {
			s3.ServeHTTP(w, r)
		} else {
			faultys3.Refuse(http.StatusForbidden, "AccessDenied")(w, r, s3)
		}
	})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, _ := k.try(fmt.Sprintf("kubectl auth whoami -o jsonpath={..username} --token %q",
			r.FormValue("WebIdentityToken")))
		if user != "system:serviceaccount:vtop:vtop" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
			<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>key</SecretAccessKey>
			<SessionToken>%s</SessionToken><Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
			</AssumeRoleWithWebIdentityResponse>`, session, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
	}))
	k.t.Cleanup(server.Close)
	return s3.URL, server.URL
}

func checkClosedToStrangers(k *plane) {
	const consume = "vtopctl topic consume greetings --bootstrap " + bootstrapHost
	k.fails(consume, "TLS")
	k.fails(consume+" --kafka-tls-ca ca.crt", "login")
	k.sh("echo secret > guest; " + ctl + "user create guest --password-stdin < guest")
	k.fails(consume+" --kafka-tls-ca ca.crt --kafka-user guest --kafka-password-file guest", "ACL")
	k.fails("vtopctl user list --endpoint "+k.ofPods(".status.podIP")[0], "TLS")
}

// checkMonitoring scrapes each pod as the PodMonitor says. Its certificate can change nothing.
func checkMonitoring(k *plane) {
	field := func(path string) string {
		return k.sh("kubectl get podmonitor vtop -o 'jsonpath={.spec.podMetricsEndpoints[0]." + path + "}'")
	}
	files := map[string]string{"scrape.ca": "ca.secret", "scrape.crt": "cert.secret", "scrape.key": "keySecret"}
	for file, ref := range files {
		k.sh(fmt.Sprintf("kubectl get secret %s -o 'go-template={{index .data %q | base64decode}}' > %s",
			field("tlsConfig."+ref+".name"), field("tlsConfig."+ref+".key"), file))
	}
	config := k.trusting("scrape.ca")
	config.ServerName = field("tlsConfig.serverName")
	config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(k.dir+"/scrape.crt", k.dir+"/scrape.key"))}
	prometheus := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	ports := k.ofPods(`..ports[?(@.name=="` + field("port") + `")].containerPort`)
	for i, ip := range k.ofPods(".status.podIP") {
		contains(k.t, k.fetch(prometheus, field("scheme")+"://"+net.JoinHostPort(ip, ports[i])+"/metrics"), "vtop_ready 1")
		k.fails("vtopctl topic create no --tls-ca scrape.ca --tls-cert scrape.crt --tls-key scrape.key --endpoint "+ip,
			"viewer")
	}
	contains(k.t, k.sh("kubectl get prometheusrule vtop -o yaml"), "VtopNoRaftLeader", "{{ $labels.instance }}")
}

// renewCertificate renews the CA and then a node's certificate, as "cmctl renew" does.
func renewCertificate(k *plane) {
	restarts, address := k.ofPods("..restartCount"), k.ofPods(".status.podIP")[1]
	for _, name := range []string{"vtop-ca", "vtop-1"} {
		k.sh("kubectl patch certificate " + name + ` --subresource status --type json -p '[{"op": "add",
			"path": "/status/conditions/-", "value": {"type": "Issuing", "status": "True", "reason": "ManuallyTriggered"}}]'`)
		k.eventually("kubectl get certificate "+name+" -o jsonpath={.status.revision}", "2")
	}
	renewed := k.sh(`kubectl get secret vtop-1-tls -o 'jsonpath={.data.tls\.crt}' | base64 -d`)
	for _, port := range []string{"9092", "9640", "9642"} {
		k.eventually("openssl s_client -connect "+address+":"+port+" </dev/null || true", renewed)
	}
	if got := k.ofPods("..restartCount"); !slices.Equal(got, restarts) {
		k.t.Errorf("the pods have restarted %v times, want %v", got, restarts)
	}
}

func killAllPods(k *plane) {
	old := k.ofPods(".status.podIP")
	k.deletePods("--force vtop-0 vtop-1 vtop-2")
	k.waitHealthy(3)
	now := k.ofPods(".status.podIP")
	if slices.ContainsFunc(now, func(ip string) bool { return slices.Contains(old, ip) }) {
		k.t.Errorf("the addresses %v are not all new: they were %v", now, old)
	}
}

// replaceVolume also checks that no other pod can be evicted meanwhile.
func replaceVolume(k *plane) {
	k.loseVolumes("vtop-0")
	k.eventually(ctl+"status", "vtopctl node replace vtop-0 vtop-0")
	k.fails(evict("vtop-2", "?dryRun=All"), "disruption budget")
	k.sh(ctl + "node replace vtop-0 vtop-0")
	k.waitHealthy(3)
	k.eventually(evict("vtop-2", "?dryRun=All"))
}

func addPods(k *plane) {
	old := k.ofPods(".metadata.uid")
	k.sh(upgrade + "--set replicas=5")
	k.waitHealthy(5)
	revisions := slices.Compact(k.ofPods(".metadata.labels.controller-revision-hash"))
	if !slices.Equal(old, k.ofPods(".metadata.uid")[:3]) || len(revisions) != 1 {
		k.t.Errorf("the first pods are replaced or out of date: revisions %v", revisions)
	}
	for _, node := range []string{"vtop-3", "vtop-4"} {
		k.eventually(ctl+"lease list --node "+node, "orders/")
	}
	if status := k.sh(ctl + "status"); strings.Contains(status, "bootstrap-expect") {
		k.t.Errorf("the status has advice that the chart does not need:\n%s", status)
	}
}

func checkRacks(k *plane) {
	machines, racks := map[string]bool{}, map[string]bool{}
	for _, n := range answer[[]adminapi.Node](k, "node list") {
		machine := k.sh("kubectl get pod " + n.Name + " -o jsonpath={.spec.nodeName}")
		contains(k.t, k.sh("kubectl get nodes -l topology.kubernetes.io/zone="+n.Rack), machine)
		machines[machine], racks[n.Rack] = true, true
	}
	if len(machines) != 5 || len(racks) != 3 {
		k.t.Errorf("the nodes are on %v in %v, want five machines in three zones", machines, racks)
	}
}
