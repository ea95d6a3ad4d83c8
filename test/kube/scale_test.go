//go:build cluster

package kube

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestScale_FivePodsBecomeThree(t *testing.T) {
	onPlane(t, planeOptions{quickDNS: true}, func(k *plane) {
		const toThree = upgrade + fewer + "--set replicas=3 "
		k.installTrial(5)
		l := k.startLoad()
		k.sh(ctl + "topic create single --replicas 1 --ranges 5; " + ctl + "topic create wide --replicas 4")
		k.sh("for r in 0 1 2 3 4; do " + ctl + "topic produce single/$r --value only-copy; done")

		l.during("refused and abandoned attempts", func() {
			k.stops(0, func() {
				for _, down := range []string{"scale --replicas 3", "scale --replicas 0", "scale --replicas 6",
					`patch -p '{"spec": {"replicas": 4}}'`} {
					k.fails("kubectl "+down+" statefulset/vtop", "change the value replicas with helm upgrade")
				}
				k.fails(upgrade+"--set replicas=3 --no-hooks", "confirmChanges={replicas}")
				k.fails(toThree, "3 nodes cannot hold the replicas of wide (4)", "No pod was stopped")
				k.checkStates("active active active active active")

				k.sh(ctl + "node drain vtop-4 --no-wait; " + ctl + "node drain vtop-3 --no-wait")
				k.fails(toThree+"--set jobs.timeoutSeconds=10", "is stuck: wide/0")
				contains(t, k.sh(upgrade+"2>&1"), "cancelled the drain of vtop-3", "cancelled the drain of vtop-4")
				k.checkStates("active active active active active")
			})
		})
		k.sh(ctl + "topic delete wide --yes")
		k.eventually(ctl + "lease list --node vtop-3 | grep orders/ && " + ctl + "lease list --node vtop-4 | grep orders/")

		first := k.ofPods(".metadata.uid")[:3]
		l.during("five pods become three, and the drain is killed", func() {
			scaled := k.inBackground("rm logs/vtop/*.drain; " + toThree)
			k.sh("until grep -qs 'began to drain' logs/vtop/*.drain; do sleep 0.02; done")
			k.signalJob("drain", "KILL")
			contains(t, scaled(), "removed vtop-3", "removed vtop-4", "pvc/data-vtop-4")
			k.waitHealthy(3)
		})
		k.checkStates("active active active gone gone")
		contains(t, k.sh(ctl+"topic consume single | grep -c only-copy"), "5")

		l.during("a rollback finds the volumes of the removed nodes", func() {
			_, err := k.try("helm rollback vtop 1")
			contains(t, fmt.Sprint(err), "vtop-3 has the volume of a removed node", "vtop-4 has the volume", "vtop/reapply")
			k.sh(strings.Join(regexp.MustCompile(`kubectl -n vtop delete [^']*`).FindAllString(fmt.Sprint(err), -1), "\n"))
			k.sh(reapply + upgrade)
			k.waitHealthy(5)
		})
		if !slices.Equal(first, k.ofPods(".metadata.uid")[:3]) {
			t.Error("scaling has restarted one of the first pods")
		}
		l.verify()
	})
}

func (k *plane) checkStates(want string) {
	k.t.Helper()
	nodes := answer[[]adminapi.Node](k, "node list")
	slices.SortFunc(nodes, func(a, b adminapi.Node) int { return strings.Compare(a.Name, b.Name) })
	var states []string
	for _, n := range nodes {
		states = append(states, n.State)
		if n.State == "gone" && n.RaftRole == "voter" {
			k.t.Errorf("%s is removed, but still a Raft voter", n.Name)
		}
	}
	if got := strings.Join(states, " "); got != want {
		k.t.Errorf("the nodes are %s, want %s", got, want)
	}
}
