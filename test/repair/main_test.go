//go:build cluster

package repair

import (
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

func TestMain(m *testing.M) {
	harness.EveryClusterEndsWell()
	m.Run()
}
