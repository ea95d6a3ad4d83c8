//go:build cluster

package cluster

import (
	"os"
	"testing"
)

// Some tests use the default endpoint of vtopctl. The developer's current profile must not aim them at a real cluster.
func TestMain(m *testing.M) {
	_ = os.Unsetenv("VTOPCTL_PROFILE")
	if err := os.Setenv("VTOPCTL_PROFILE_DIR", "/nonexistent/profiles"); err != nil {
		panic(err)
	}
	m.Run()
}
