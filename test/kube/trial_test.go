//go:build cluster

package kube

import (
	"slices"
	"testing"
)

func TestTrial_KeepsItsRecordsThroughChangesAndAnUninstall(t *testing.T) {
	onPlane(t, planeOptions{}, func(k *plane) {
		contains(t, k.sh(k.manual("Try it")), "WARNING: clients need no login", "hello from helm test")
		k.fails("kubectl run careless --image vtop", `violates PodSecurity "restricted`)
		k.followNotes()
		checkRights(k)
		cluster, l := k.waitHealthy(3), k.startLoad()

		pods := k.ofPods(".metadata.uid")
		const upgrade = "helm upgrade vtop packaging/chart --set "
		k.fails(upgrade+"settings.lease-time=2s", "--lease-time 2s must be at least nine times")
		k.fails(upgrade+"zonesAsRacks=true", "--rack is empty", "1.35")
		k.fails(upgrade+"fullnameOverride=kafka", "fullnameOverride: ", "an empty cluster")
		k.fails(upgrade+"tls.enabled=true,keysSecret=keys,confirmChanges={tls.enabled}", "uninstall it first",
			"settings.kafka-allow-anonymous", "no Secret keys with the key gossip-key")
		if got := k.sh("kubectl get statefulset vtop -o jsonpath={.metadata.generation}"); got != "1" {
			t.Errorf("the refused upgrades have changed the StatefulSet: generation %s", got)
		}
		if !slices.Equal(pods, k.ofPods(".metadata.uid")) {
			t.Error("a refused upgrade has restarted a node")
		}
		k.write("production.yaml", "settings: {default-ranges: 7}")
		l.during("the manual's upgrade", func() { k.stops(3, func() { k.sh(k.manual("Upgrade and roll back")) }) })
		k.fails("helm rollback vtop", "--rack is empty")
		k.sh(ctl + "topic produce seven/6 --create --value x")

		l.survives("an uninstall", func() {
			k.sh("helm uninstall vtop")
			k.eventually("kubectl get "+nodePods+" 2>&1", "No resources found")
			k.fails("helm install vtop packaging/chart --set storage.size=200Gi", `the existing cluster has "10Gi"`)
			k.sh("helm install vtop packaging/chart")
			if got := k.waitHealthy(3); got != cluster {
				t.Errorf("the cluster is %s after a new install, want %s", got, cluster)
			}
		})
		l.verify()

		k.sh(ctl + "acl enforce --yes")
		k.fails("helm test vtop --logs", "missing ACL")
	})
}

func checkRights(k *plane) {
	const as = " --as system:serviceaccount:vtop:vtop"
	k.fails("kubectl get secrets"+as, "forbidden")
	k.fails("kubectl create configmap other"+as, "forbidden")
	k.fails("kubectl delete configmap vtop-bootstrap"+as, "forbidden")
	k.fails("kubectl exec vtop-0 -- vtopctl kube setup --configmap a", "service account is not mounted")
	for _, right := range []string{"delete pod/vtop-0" + as, "get secrets" + as + "-roll", "list pods" + as + "-roll",
		"delete pod/other" + as + "-roll", "create pod/other --subresource eviction" + as + "-roll",
		"patch statefulset/vtop" + as + "-roll", "delete pvc/data-vtop-0" + as + "-roll",
		"delete pvc/data-vtop-0" + as, "get pod/other" + as} {
		k.fails("kubectl auth can-i "+right, ":\nno")
	}
}

// Only the record protects this cluster: the nodes don't listen for an old cluster, and none of its nodes is left to
// call.
func TestBootstrap_NoLossOfVolumesFormsASecondCluster(t *testing.T) {
	onPlane(t, planeOptions{quickDNS: true}, func(k *plane) {
		const install = "helm upgrade --install vtop packaging/chart --create-namespace --set settings.bootstrap-wait=0s "
		k.sh(install + "--no-hooks")
		waitInNoCluster(k)
		k.sh(install + "--set replicas=5")
		first := k.waitHealthy(5)
		k.sh(ctl + "topic create wide --replicas 5")
		k.fails("helm rollback vtop 1", "cannot hold the replicas of wide (5)", "vtop/reapply")
		k.fails(install, "in progress")
		k.stops(0, func() { k.sh(reapply + install + "--no-hooks --set replicas=5") })
		k.waitHealthy(5)

		t.Log("the first three pods lose their volumes, while the others are down")
		k.sh("kubectl scale statefulset vtop --replicas 3")
		k.eventually("! kubectl get pod vtop-3 && ! kubectl get pod vtop-4")
		k.fails(install, "no pod for vtop-3 and vtop-4")
		k.loseVolumes("vtop-0", "vtop-1", "vtop-2")
		waitInNoCluster(k)

		t.Log("all volumes are lost, and the namespace is restored from a copy of its objects")
		k.sh(`kubectl get configmap vtop-bootstrap -o yaml | grep -v resourceVersion: > copy.yaml
			kubectl delete namespace vtop; kubectl create namespace vtop; kubectl create -f copy.yaml`)
		const remedy = "kubectl --namespace vtop delete configmap vtop-bootstrap"
		k.fails(install, remedy)
		k.fails(install, remedy) // as an upgrade
		k.write("production.yaml", "settings: {bootstrap-wait: 0s}")
		contains(t, k.sync(""), remedy)
		waitInNoCluster(k)

		t.Log("the operator asks for a new cluster")
		k.sh(k.manual("Uninstall"))
		k.sh(install)
		if k.waitHealthy(3) == first {
			t.Error("the new cluster has the old id")
		}

		t.Log("the next upgrade replaces a record that was deleted by mistake")
		k.sh("kubectl delete configmap vtop-bootstrap; " + install)
		contains(t, k.sh("kubectl get configmap vtop-bootstrap -o yaml"), "vtop-0:", "vtop-1:", "vtop-2:", "Do not delete")
	})
}

// waitInNoCluster waits until each of the first three nodes reports that it cannot bootstrap.
func waitInNoCluster(k *plane) {
	for _, pod := range []string{"vtop-0", "vtop-1", "vtop-2"} {
		k.eventually("kubectl logs "+pod, "waits for vtopctl cluster init")
		k.eventually(ctl+"status --endpoint "+pod+".vtop-nodes.vtop.svc.cluster.local || true", "is in no cluster yet")
	}
	k.fails(ctl+"topic create second", "not ready")
}
