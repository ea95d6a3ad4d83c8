//go:build cluster

package kube

import (
	"fmt"
	"testing"

	"github.com/vtop-log/vtop/test/internal/release"
)

// The values can name the image, so this chart also runs the programs of the last release.
func TestUpgrade_FromTheChartOfTheLastRelease(t *testing.T) {
	source, programs := release.Latest().Source(t), release.Latest().Binaries(t)
	onPlane(t, planeOptions{quickDNS: true}, func(k *plane) {
		k.sh(fmt.Sprintf("install -D -t images/last %q/vtop*", programs))
		k.write("production.yaml", "{image: {tag: last}, settings: {bootstrap-wait: 0s}}")
		k.sh(fmt.Sprintf("helm install vtop %q -f production.yaml --create-namespace", source+"/packaging/chart"))
		cluster := k.waitHealthy(3)
		k.stops(3, func() { k.sh("helm upgrade vtop packaging/chart --reuse-values") })
		k.stops(0, func() {
			k.sh(upgrade)
			k.mustSync("")
		})
		k.write("production.yaml", "{settings: {bootstrap-wait: 0s}}")
		k.stops(3, func() { k.mustSync("") })
		if got := k.waitHealthy(3); got != cluster {
			t.Errorf("the cluster is %s after the upgrade, want %s", got, cluster)
		}

		t.Log("the record of the last release prevents a second cluster")
		k.loseVolumes("vtop-0", "vtop-1", "vtop-2")
		contains(t, k.sync(""), "has had another volume")
		waitInNoCluster(k)
	})
}
