//go:build cluster

package kube

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// hold puts pods into maintenance.
func (k *plane) hold(pods ...string) {
	k.sh("kubectl create configmap vtop-maintenance --from-literal " + strings.Join(pods, "= --from-literal ") + "=")
	k.deletePods(strings.Join(pods, " "))
	for _, pod := range pods {
		k.eventually(inMaintenance(pod) + "--version")
	}
}

func inMaintenance(pod string) string { return "kubectl exec " + pod + " -c maintenance -- vtopd " }

// loseMajority takes the volumes while all replicas are equal, so that a recovery must keep every record. The producer
// then continues to send.
func (l *load) loseMajority(pods ...string) {
	must(0, l.ledger.Pause(l.t.Context()))
	harness.Eventually(l.t, limit, "equal replicas", func() error {
		for _, lease := range answer[[]adminapi.Lease](l.plane, "lease list") {
			if slices.ContainsFunc(lease.Replicas, func(r adminapi.Replica) bool { return r.DurableEnd != lease.Floor }) {
				return fmt.Errorf("%+v", lease)
			}
		}
		return nil
	})
	l.loseVolumes(pods...)
	l.ledger.Resume()
}

func TestMaintenance_ByTheManual(t *testing.T) {
	onPlane(t, planeOptions{}, func(k *plane) {
		k.installTrial(3)
		l := k.startLoad()
		volume := "volumes/" + k.sh("kubectl get pvc data-vtop-1 -o jsonpath={.metadata.uid}")
		k.sh("pkill -STOP -x vtopd; cp -a " + volume + "/data snapshot; pkill -CONT -x vtopd")
		l.continues()

		l.during("a volume is restored from a snapshot", func() {
			steps := k.blocks("A volume is lost")
			k.sh(steps[0])
			k.eventually(inMaintenance("vtop-1") + "--version")
			k.stops(0, func() {
				k.fails(upgrade+"--set settings.default-ranges=7,jobs.timeoutSeconds=10",
					"vtop-1 is starting or in maintenance")
			})
			k.sh("rm -r " + volume + "/data; mv snapshot " + volume + "/data")
			contains(t, k.sh(steps[1]), "is marked as restored")
			k.waitHealthy(3)
		})
		l.survives("two of three volumes are lost", func() {
			l.loseMajority("vtop-0", "vtop-1")
			k.fails("kubectl exec vtop-2 -- vtopd recover --accept-data-loss", "stop")
			contains(t, k.sh(k.manual("Most volumes are lost")), "Nothing was changed", "Recovered: vtop-2")
			k.waitReady(3)
		})
		l.verify()
	})
}

func TestMaintenance_RecoversWithoutTheFirstThreePods(t *testing.T) {
	onPlane(t, planeOptions{}, func(k *plane) {
		k.installTrial(5)
		cluster, l := k.waitHealthy(5), k.startLoad()
		k.sh(ctl + "topic alter orders --replicas 5")
		l.survives("the first three of five volumes are lost", func() {
			l.loseMajority("vtop-0", "vtop-1", "vtop-2")
			written := l.ledger.Count()
			k.stops(0, func() { k.fails(upgrade+fewer+"--set replicas=3,jobs.timeoutSeconds=40", "No pod was stopped") })
			if l.ledger.Count() != written {
				t.Error("a second cluster takes writes")
			}
			k.fails(ctl+"topic create second", "not ready")

			k.hold("vtop-0", "vtop-1", "vtop-2", "vtop-3", "vtop-4")
			k.sh(upgrade + "--set joinAlso={vtop-3} --no-hooks")
			next := k.sh(inMaintenance("vtop-3") + "recover --accept-data-loss --survivor vtop-4")
			k.sh(inMaintenance("vtop-4") + regexp.MustCompile(`recover --join-generation \S+`).FindString(next))
			k.loseVolumes("vtop-0", "vtop-1", "vtop-2")
			k.sh("for i in 0 1 2 3 4; do until kubectl logs vtop-$i -c maintenance | grep 'patch configmap' | sh; " +
				"do sleep 1; done; done")
			for r := range loadRanges { // each has two survivors to choose from
				k.eventually(ctl +
					fmt.Sprintf("range recover orders/%d --from vtop-3 --accept-data-loss --confirm orders/%[1]d", r))
			}
			k.waitReady(5)
		})
		if got := answer[adminapi.Status](k, "status").ClusterID; got != cluster {
			t.Errorf("the cluster is %s, want %s", got, cluster)
		}
		l.verify()
	})
}

func TestRestore_AfterTheNamespaceIsDeleted(t *testing.T) {
	onPlane(t, planeOptions{addOns: true, zoneLabels: true}, func(k *plane) {
		k.installProduction("  bootstrap-wait: 0s\n")
		l := k.startLoad(k.asAdmin()...)
		var committed map[int32]int64
		harness.Eventually(t, limit, "commits of the group", func() error {
			if committed = l.committed(); len(committed) < loadRanges {
				return fmt.Errorf("it has %v", committed)
			}
			return nil
		})
		saved := l.ledger.Acks()
		l.during("a backup", func() { k.sh(ctl + "backup now") })
		l.verify()
		k.sh("kubectl delete namespace vtop; kubectl delete pv --all; rm -r volumes/*")

		contains(t, k.sh(k.manual("The namespace is lost")), "WAITS FOR A RESTORE")
		k.waitHealthy(3)
		l.options = k.asAdmin()
		l.checkLog(saved)
		restored := l.committed()
		for r, offset := range committed {
			if restored[r] < offset {
				t.Errorf("the group's offset in range %d is %d, want at least %d", r, restored[r], offset)
			}
		}
		k.sh(ctl + "topic produce orders --value after-the-restore")
		contains(t, k.sh(ctl+"topic consume orders --group billing"), "after-the-restore")
		k.followNotes()
		checkClosedToStrangers(k)
	})
}

// committed returns the offsets of the group.
func (l *load) committed() map[int32]int64 {
	client := l.client()
	defer client.Close()
	offsets := map[int32]int64{}
	for r, offset := range must(kadm.NewClient(client).FetchOffsets(l.t.Context(), "billing"))["orders"] {
		offsets[r] = offset.At
	}
	return offsets
}
