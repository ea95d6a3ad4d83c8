//go:build cluster

package kube

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
)

// These tests need only Helm.

const (
	chart      = "../../packaging/chart"
	production = "-f " + chart + "/production.yaml --set store.url=s3://backups/vtop "
)

// render runs "helm template" with flags and a file of values.
func render(t *testing.T, flags, values string) (string, error) {
	cmd := exec.Command(helmDir(t)+"/helm", strings.Fields("template vtop "+chart+" "+flags+" -f -")...)
	cmd.Stdin, cmd.Env = strings.NewReader(values), []string{"HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return string(out), nil
}

func TestChart_GivesTheSameBytesEachTime(t *testing.T) {
	for _, flags := range []string{"", production} {
		if err := external.Run("", helmDir(t)+"/helm", strings.Fields("lint --strict "+chart+" "+flags)...); err != nil {
			t.Error(err)
		}
		first := must(render(t, flags, ""))
		for _, again := range []string{"", "", "", "--is-upgrade"} {
			if must(render(t, flags+again, "")) != first {
				t.Errorf("helm template %s%s gives other bytes", flags, again)
			}
		}
	}
}

func TestChart_NamesTheWrongValue(t *testing.T) {
	const secure = "keysSecret: k, tls: {enabled: true}, "
	for _, c := range []struct{ values, want string }{
		{"replicas: 2", "replicas"},
		{"joinAlso: [vtop-3]", "joinAlso"},
		{"roll: {pauseTopics: true}", "roll.pauseTopics"},
		{"replicaCount: 5", "replicaCount"},
		{"tls: {enable: true}", "enable"},
		{`tls: {enabled: "false"}`, "tls.enabled"},
		{"tls: {enabled: true}", "keysSecret"},
		{secure + "logins: {enabled: false}", "settings.kafka-allow-anonymous"},
		{"tls: {caSecret: ca}", "tls.enabled"},
		{"logins: {enabled: true}", "logins.enabled"},
		{secure + "replicas: 10", "tls.maxNodes"},
		{"keysSecret: k, tls: {enabled: true, certManager: {issuerRef: {name: x}}}", "tls.caSecret"},
		{secure + "logins: {enabled: true}, settings: {kafka-sasl-mechanisms: []}", "settings.kafka-sasl-mechanisms"},
		{"networkPolicy: {enabled: false}", "networkPolicy.enabled"},
		{"networkPolicy: {adminClients: [{namespaceSelector: {team: a}}]}", "adminClients"},
		{"monitoring: {enabled: true}", "networkPolicy.adminClients"},
		{"image: {tag: latest}", "image.tag"},
		{"image: {tag: 0.5}", "image.tag"},
		{"image: {repository: 'vtop:0.5.0'}", "image.repository"},
		{"storage: {size: 100}", "storage.size"},
		{"storage: {size: 100GB}", "storage.size"},
		{"resources: {limits: {memory: 512m}}", "limits.memory"},
		{"settings: {heal_after: 1m}", "heal_after"},
		{"settings: {heal-after: 30}", "settings.heal-after"},
		{"settings: {disk-reserve: lots}", "settings.disk-reserve"},
		{"settings: {log-level: loud}", "settings.log-level"},
		{"settings: {bootstrap-expect: 1}", "settings.bootstrap-expect"},
		{"settings: {bootstrap-permit: ''}", "settings.bootstrap-permit"},
		{"settings: {journal-dir: /tmp}", "settings.journal-dir"},
		{"settings: {gossip-key: secret}", "settings.gossip-key"},
		{"zonesAsRacks: true, settings: {rack: a}", "settings.rack"},
		{"extraEnv: [{name: VTOP_DATA_DIR, value: /tmp}]", "extraEnv"},
		{"extraVolumeMounts: [{name: a, mountPath: /var/lib/vtop/data}]", "extraVolumeMounts"},
		{"store: {url: 's3://backups'}", "store.identity"},
		{"store: {url: 's3://YOUR-BUCKET/vtop', identity: true}", "store.url"},
		{"store: {url: 's3://id:key@backups', identity: true}", "store.url"},
		{"store: {identity: true}", "store.url"},
		{"store: {url: /b}, extraVolumes: [{name: b, emptyDir: {}}], extraVolumeMounts: [{name: b, mountPath: /b}]",
			"store.url"},
		{"settings: {kafka-addr: '127.0.0.1:9093'}", "settings.kafka-addr"},
		{"settings: {kafka-advertise: '$(POD_IP):9092,kafka:9093'}", "settings.kafka-advertise"},
		{secure + "settings: {kafka-tls-cert: ''}", "settings.kafka-tls-cert"},
		{"resources: {requests: {memory: 1Gi}, limits: {memory: 1G}}", "resources.limits.memory"},
		{"storage: {journal: {className: fast}}", "storage.journal.size"},
		{"serviceAccount: {create: false, annotations: {a: b}}", "serviceAccount.annotations"},
		{"podLabels: {app.kubernetes.io/component: x}", "podLabels"},
		{"podSecurityContext: {runAsUser: 0}", "runAsUser"},
		{"fullnameOverride: logs.eu", "fullnameOverride"},
	} {
		// The dot also matches the slash with which Helm names a value.
		if _, err := render(t, "", "{"+c.values+"}"); err == nil || !regexp.MustCompile(c.want).MatchString(err.Error()) {
			t.Errorf("%s: got %v, want an error that names %s", c.values, err, c.want)
		}
	}
}

func TestChart_PassesValuesOn(t *testing.T) {
	for _, c := range []struct{ flags, values, want string }{
		{"", "settings: {disk-reserve: 2147483648}", `VTOP_DISK_RESERVE value: "2147483648"`},
		{"--set settings.default-ranges=12", "", `VTOP_DEFAULT_RANGES value: "12"`},
		{"", "settings: {auto-create-topics: false}", `VTOP_AUTO_CREATE_TOPICS value: "false"`},
		{"", "settings: {oauth-audience: [a, b]}", `VTOP_OAUTH_AUDIENCE value: "a,b"`},
		{"", `settings: {kafka-principal-rules: 'RULE:^CN=(\w+)$/$1/'}`, `value: "RULE:^CN=(\\w+)$$/$$1/"`},
		{"", "settings: {kafka-advertise: '$(POD_NAME).example.com:9092'}", `value: "$(POD_NAME).example.com:9092"`},
		{"", "image: {repository: 'registry.example.com:5000/vtop', tag: '1'}", `"registry.example.com:5000/vtop:1"`},
		{"", "store: {url: /b/c}, extraVolumes: [{name: b, nfs: {path: /}}], extraVolumeMounts: [{name: b, mountPath: /b}]",
			`VTOP_STORE value: "/b/c"`},
		{"", "podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}",
			"securityContext: fsGroupChangePolicy: OnRootMismatch runAsNonRoot: true seccompProfile:"},
		{"", "", `VTOP_KAFKA_ALLOW_ANONYMOUS value: "true"`},
		{"", "settings: {kafka-sasl-mechanisms: OAUTHBEARER}", `:9092" - name: VTOP_KAFKA_SASL_MECHANISMS`},
		{"", "settings: {throwaway: true}", "CHART_THROWAWAY"},
		{"", "settings: null", "VTOP_SUPERVISED"},
		{production, "settings: {log-format: null}", `$(POD_NAME).key" - name: VTOP_NODE_ID`},
		{"", "resources: {requests: {memory: 1500Mi}, limits: {memory: 1.5Gi}}", "memory: 1.5Gi"},
		// The ports are open to other namespaces only on the pods with these labels.
		{"", "", `- ports: [{port: 9092}] from: [{"podSelector":{}}] ---`},
		{"", "", "vtop/login: required policyTypes: [Ingress] ingress: [{ports: [{port: 9092}]}]"},
		{"", "", "vtop/tls: required policyTypes: [Ingress] ingress: [{ports: [{port: 9642}]}]"},
		{"", "", "component: node annotations:"},
		{production, "", "component: node vtop/tls: required vtop/login: required annotations:"},
		{production, "settings: {kafka-allow-anonymous: true}", "component: node vtop/tls: required annotations:"},
	} {
		out, err := render(t, c.flags, "{"+c.values+"}")
		if !strings.Contains(strings.Join(strings.Fields(out), " "), c.want) {
			t.Errorf("%s %s: want %s (error: %v)", c.flags, c.values, c.want, err)
		}
	}
}

func TestChart_KeepsTheOutsideListenerSecure(t *testing.T) {
	const outside = "outside: {host: $(POD_NAME).example.com}, "
	for values, want := range map[string]string{
		outside + "logins: {enabled: false}":                                        "outside.host: anyone",
		"outside: {host: kafka.example.com}":                                        "a name for each pod",
		"outside: {host: '$(POD_NAME).example.com:443'}":                            "without a port",
		"outside: {tlsSecret: public}":                                              "outside.host: it is empty",
		outside + "settings: {kafka-addr: ':9092'}":                                 "settings.kafka-addr",
		outside + "settings: {kafka-listener-settings: '2:kafka-sasl-mechanisms='}": "must keep TLS and a login",
		outside + "settings: {kafka-listener-settings: ['2: kafka-tls-cert=']}":     "must keep TLS and a login",
		outside + "settings: {kafka-listener-settings: ['2:kafka-max-reauth=1h']}":  "=1h,2:kafka-allow-anonymous=false",
		"outside: {host: $(POD_NAME).example.com, tlsSecret: public}":               "key=/etc/vtop/node/outside.key",
	} {
		if out, err := render(t, production, "{"+values+"}"); !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("%s: want %q (error: %v)", values, want, err)
		}
	}
}

func TestChart_GivesTheJobsOnlyTheirSecrets(t *testing.T) {
	jobs := strings.Split(must(render(t, production+"--show-only templates/jobs.yaml", "")), "\n---\n")
	for name, want := range map[string]string{"roll": "viewer", "drain": "operator", "shrink": "operator"} {
		job := jobs[slices.IndexFunc(jobs, func(job string) bool { return strings.Contains(job, "kube, "+name) })]
		var secrets []string
		for _, match := range regexp.MustCompile(`secret:\s+name: "(.*)"`).FindAllStringSubmatch(job, -1) {
			secrets = append(secrets, match[1])
		}
		if !slices.Equal(secrets, []string{"vtop-ca", "vtop-" + want + "-tls"}) {
			t.Errorf("the Job %s has the Secrets %v, want only the CA and the certificate of the %s", name, secrets, want)
		}
	}
}
