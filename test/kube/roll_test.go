//go:build cluster

package kube

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
)

func TestRoll_WaitsForAPodThatIsDown(t *testing.T) {
	onPlane(t, planeOptions{}, func(k *plane) {
		k.installTrial(3)
		l := k.startLoad()
		zone := k.sh(`kubectl get node $(kubectl get pod vtop-0 -o jsonpath={.spec.nodeName}) --show-labels |
			grep -o 'topology.kubernetes.io/zone=.'`)
		k.sh("kubectl cordon -l " + zone)
		k.deletePods("vtop-0")

		var upgraded func() string
		l.during("an upgrade while a pod has no machine", func() {
			k.stops(1, func() {
				k.fails(upgrade+"--set settings.default-ranges=7,jobs.timeoutSeconds=10", "deleted vtop-0",
					"gave up waiting after 20s", "vtop-0 has no machine", "were unschedulable")
			})
		})
		l.during("the pod returns without its volume", func() {
			k.loseVolumes("vtop-0")
			k.stops(0, func() {
				upgraded = k.inBackground(upgrade + "--set settings.default-ranges=7")
				k.waitForJob("roll", "waiting: vtop-0 does not serve", "node replace")
			})
		})
		l.during("the roll continues, and its Job is killed twice", func() {
			k.stops(2, func() {
				k.signalJob("roll", "TERM")
				k.sh("kubectl uncordon -l " + zone + "; " + ctl + "node replace vtop-0 vtop-0 --no-wait")
				k.waitForJob("roll", "evicted")
				k.signalJob("roll", "KILL")
				contains(t, upgraded(), "All pods are up to date")
			})
		})
		k.sh(ctl + "topic produce seven/6 --create --value x")
		l.verify()
	})
}

func TestRoll_StopsAfterOnePodOfABrokenImage(t *testing.T) {
	onPlane(t, planeOptions{quickDNS: true}, func(k *plane) {
		k.sh("mkdir -p images/broken; cp programs/vtopctl images/broken")
		must(0, external.Run("", "env", "CGO_ENABLED=0", "go", "build", "-o", k.dir+"/images/broken/vtopd",
			"./testdata/broken"))
		const broken = upgrade + "--set image.tag=broken,jobs.timeoutSeconds=20 "

		t.Log("an upgrade repairs an install of which no pod has started")
		k.write("production.yaml", "{}")
		k.sh(broken + "--install --create-namespace --no-hooks")
		k.eventually("kubectl get pods | grep -c CrashLoopBackOff", "3")
		k.installTrial(3)

		l := k.startLoad()
		l.during("an image that cannot start, and a rollback", func() {
			stopped := k.replaces(func() {
				k.fails(broken, "has exited with code 1", "this build is broken", "helm rollback")
				k.sh("helm rollback vtop")
			})
			if len(stopped) != 2 || stopped[0] != stopped[1] {
				t.Errorf("the stopped pods are %v, want the same one twice", stopped)
			}
			k.waitHealthy(3)
		})
		l.during("a restart with topics that cannot spare a replica", func() {
			k.sh(ctl + "topic create scratch-1 --replicas 1 --ranges 3; " + ctl + "topic create metadata --replicas 2")
			k.stops(0, func() {
				k.sh("kubectl rollout restart statefulset/vtop")
				k.fails(upgrade+"--set 'roll.pauseTopics={scratch-*}'", "three replicas: metadata.", "roll.pauseTopics")
			})
			k.stops(3, func() { k.sh(upgrade + "--set 'roll.pauseTopics={scratch-*,metadata}'") })
		})
		l.verify()
	})
}

// Only the disruption budget and the readiness probe protect the cluster here.
func TestEvictions_NeverStopWrites(t *testing.T) {
	onPlane(t, planeOptions{}, func(k *plane) {
		k.installTrial(3)
		l := k.startLoad()
		l.during("all machines are drained together", func() {
			k.stops(3, func() {
				var drains []func() string
				machines := k.ofPods(".spec.nodeName")
				k.sh("kubectl cordon " + strings.Join(machines, " "))
				for _, machine := range machines {
					drains = append(drains, k.inBackground("kubectl drain --delete-emptydir-data "+machine))
				}
				for _, wait := range drains {
					wait()
				}
				k.waitHealthy(3)
			})
		})
		l.during("a pod is evicted as soon as another has caught up with 300 MB", func() {
			k.sh(ctl + "topic create bulk --replicas 3")
			k.hold("vtop-0")
			k.sh("head -c 225000000 /dev/urandom | base64 -w 100000 | vtopctl topic produce bulk --bootstrap " + bootstrapHost)
			l.continues() // the floor follows
			k.sh("kubectl delete configmap vtop-maintenance")
			k.eventually("kubectl logs vtop-0 -c node", "joined")
			k.sh("kubectl wait pod/vtop-0 --for condition=Ready --timeout 3m; vtopctl node safe-to-stop vtop-1 --endpoint " +
				k.ofPods(".status.podIP")[2])
			k.eventually(evict("vtop-1", ""))
			k.waitHealthy(3)
		})
		l.verify()
	})
}
