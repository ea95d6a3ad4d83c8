//go:build cluster

package kube

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCertificates_WrongOnesAreRefusedAndTheCAIsReplaced(t *testing.T) {
	onPlane(t, planeOptions{}, func(k *plane) {
		k.write("production.yaml", `{keysSecret: vtop-keys, tls: {enabled: true, certManager: {enabled: false}},
  settings: {kafka-allow-anonymous: true, bootstrap-wait: 0s}}`)
		keys, _, _ := strings.Cut(k.manual("Install for production"), "helm install")
		issue, _, _ := strings.Cut(k.manual("Certificates"), "kubectl")
		k.sh(keys + k.manual("Certificates") + "\n" + upgrade + "--install")
		k.sh("(mkdir new; cd new; " + issue + "); cat certs/ca.crt new/certs/ca.crt > both.crt")
		k.waitHealthy(3)
		l := k.startLoad(kgo.DialTLSConfig(k.trusting("both.crt")))

		l.during("wrong certificates", func() { k.stops(0, func() { tryWrongCertificates(k) }) })
		restart := func(pod string) {
			k.eventually(evict(pod, ""))
			k.waitHealthy(3)
		}
		l.during("one pod gets a certificate of a new CA", func() {
			k.replaceSecret("vtop-ca", "ca.crt=both.crt")
			k.replaceCertificate("vtop-1", "new/certs")
			restart("vtop-1")
		})
		l.during("the old CA ends", func() {
			for _, name := range []string{"vtop-0", "vtop-2", "vtop-operator", "vtop-viewer"} {
				k.replaceCertificate(name, "new/certs")
			}
			l.continues() // the pods get their files
			k.replaceSecret("vtop-ca", "new/certs/ca.crt")
			restart("vtop-2")
		})
		l.verify()
	})
}

func (k *plane) replaceSecret(name, files string) {
	k.sh("kubectl patch secret " + name + ` -p "{\"data\": $(kubectl create secret generic x --dry-run=client ` +
		"--from-file " + files + ` -o jsonpath={.data})}"`)
}

// replaceCertificate also puts its own CA into the Secret, as cert-manager does. The pod must not trust only that one.
func (k *plane) replaceCertificate(name, dir string) {
	k.replaceSecret(name+"-tls", fmt.Sprintf("tls.crt=%s/%s.crt,tls.key=%[1]s/%[2]s.key,%[1]s/ca.crt", dir, name))
}

func tryWrongCertificates(k *plane) {
	const hosts = "DNS:*.vtop-nodes.vtop.svc.cluster.local,DNS:" + bootstrapHost
	for _, c := range []struct{ names, usages, want string }{
		{hosts, "serverAuth,clientAuth", "vtop://"},
		{hosts + ",URI:vtop://node/vtop-0", "serverAuth", "client"},
	} {
		k.sh(`mkdir -p wrong; cp certs/ca.crt wrong; openssl req -x509 -CA certs/ca.crt -CAkey certs/ca.key -subj /CN=vtop-0 \
			-newkey rsa:2048 -nodes -keyout wrong/vtop-0.key -out wrong/vtop-0.crt -addext basicConstraints=CA:FALSE \
			-addext 'subjectAltName=` + c.names + "' -addext extendedKeyUsage=" + c.usages)
		k.replaceCertificate("vtop-0", "wrong")
		k.fails(upgrade+"--set settings.default-ranges=7", "vtop-check", "vtop-0.crt", c.want)
	}
	k.replaceCertificate("vtop-0", "certs")
	k.write("open.yaml", `{settings: {kafka-tls-key: /open/tls.key}, extraVolumeMounts: [{name: open, mountPath: /open}],
  extraVolumes: [{name: open, projected: {sources: [{secret: {name: vtop-0-tls}}]}}]}`)
	k.fails(upgrade+"-f open.yaml", "vtop-check", "/open/tls.key", "chmod")
}
