//go:build cluster

package kube

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/internal/release"
)

// The values can name the image, so this chart also runs the programs of the last release.
func TestUpgrade_FromTheChartOfTheLastRelease(t *testing.T) {
	source, programs := release.Latest().Source(t), release.Latest().Binaries(t)
	onPlane(t, planeOptions{quickDNS: true}, func(k *plane) {
		k.sh(fmt.Sprintf("install -D -t images/last %q/vtop*", programs))
		k.write("production.yaml", "{image: {tag: last}, settings: {bootstrap-wait: 0s}}")
		k.sh(fmt.Sprintf("helm install vtop %q -f production.yaml --create-namespace", source+"/packaging/chart"))
		k.waitHealthy(3)
		k.stops(0, func() {
			k.sh("helm upgrade vtop packaging/chart --reuse-values")
			k.sh(upgrade)
			k.mustSync("")
		})
	})
}

// The vtopd of 0.5 cannot check settings without the certificates, which a first sync creates only after the check.
func TestUpgrade_TheImageOfAnOldReleaseCanSync(t *testing.T) {
	programs := release.LastWithout(feature.SlowDisks).Binaries(t)
	onPlane(t, planeOptions{addOns: true, quickDNS: true}, func(k *plane) {
		k.sh(fmt.Sprintf("install -D -t images/last %q/vtop*", programs))
		k.write("production.yaml",
			"{image: {tag: last}, keysSecret: vtop-keys, tls: {enabled: true}, settings: {bootstrap-wait: 0s}}")
		keys, _, _ := strings.Cut(k.manual("Install for production"), "helm install")
		k.sh(keys)
		k.mustSync("")
		k.waitHealthy(3)
	})
}
