//go:build cluster

package kube

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/internal/faultys3"
)

// A cluster without cert-manager and a pod identity gets logins later, grows, shrinks, and is restored.
func TestProduction_WithTheOperatorsOwnSecrets(t *testing.T) {
	onPlane(t, planeOptions{quickDNS: true}, func(k *plane) {
		bucket := faultys3.Start(t).URL
		k.write("production.yaml", `{keysSecret: vtop-keys, tls: {enabled: true, certManager: {enabled: false}},
  logins: {enabled: true}, store: {url: "`+bucket+`", credentialsSecret: bucket},
  storage: {journal: {size: 1Gi}}, settings: {bootstrap-wait: 0s}}`)
		const install = "helm install vtop packaging/chart -f production.yaml "
		k.fails(install+"--create-namespace", "no Secret vtop-keys", "no Secret bucket", "no Secret vtop-2-tls")

		k.write("credentials", "[default]\naws_access_key_id=id\naws_secret_access_key=key\n")
		keys, _, _ := strings.Cut(k.manual("Install for production"), "helm install")
		k.sh(keys + "kubectl create secret generic bucket --from-file credentials")
		k.sh(k.manual("Certificates"))
		k.fails(install+"--set logins.enabled=false", "settings.kafka-allow-anonymous")
		k.sh(install + "--set logins.enabled=false,settings.kafka-allow-anonymous=true")
		k.followNotes()
		k.sh(`ls volumes/$(kubectl get pvc journal-vtop-0 -o jsonpath={.metadata.uid})/data/*`)
		k.sh("openssl rand -base64 32 | tee keys/gossip-key | " + ctl + "gossip rotate --key-file -")
		k.sh("kubectl create secret generic vtop-keys --from-file keys --dry-run=client -o yaml | kubectl replace -f -")

		turnLoginsOn(k)
		addAndRemoveANode(k)

		k.sh(ctl + "backup now; " + ctl + "backup verify")
		old := k.waitHealthy(3)
		k.sh(k.manual("Uninstall"))
		k.sh(install + "--set restoring=true")
		k.sh(ctl + "restore --from '" + bucket + "' --cluster " + old)
		k.sh(upgrade)
		contains(t, k.sh(ctl+"topic consume greetings"), "hello")
	})
}

// The upgrade does not claim more than the cluster does.
func turnLoginsOn(k *plane) {
	const anonymous = "vtopctl topic consume greetings --kafka-tls-ca ca.crt --bootstrap " + bootstrapHost
	k.fails(upgrade, "add logins.enabled to confirmChanges")
	k.sh(upgrade + "--set confirmChanges={logins.enabled} --no-hooks")
	contains(k.t, k.sh(anonymous), "hello")
	contains(k.t, k.sh("kubectl get pods -l vtop/login 2>&1"), "No resources found")

	k.deletePods("vtop-0 vtop-1 vtop-2")
	k.fails(upgrade, "ACLs have the mode off")
	contains(k.t, k.sh(upgrade+"--set logins.enforceACLs=false"), "every user has full access")
	k.fails(anonymous, "login")
	k.sh(ctl + "acl enforce")
	k.fails(upgrade+"--set logins.adminUser=root", "the cluster has users, but not root")
}

func addAndRemoveANode(k *plane) {
	k.fails(upgrade+"--set replicas=4", "no Secret vtop-3-tls")
	k.sh(`vtopctl cert issue vtop-3 --host vtop-3.vtop-nodes.vtop.svc.cluster.local,` + bootstrapHost + `
		kubectl create secret tls vtop-3-tls --cert certs/vtop-3.crt --key certs/vtop-3.key`)
	k.sh(upgrade + "--set replicas=4")
	k.waitHealthy(4)
	contains(k.t, k.sh(upgrade+fewer+"2>&1"), "removed vtop-3")
}
