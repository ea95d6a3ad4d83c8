package drill

import (
	"testing"

	"github.com/vtop-log/vtop/drill/audit"
)

// A check that examined nothing, or could not be completed, fails (I12).
func TestChecks_FailWithoutData(t *testing.T) {
	all := map[string]coverage{}
	for _, p := range promises {
		all[p.name] = coverage{1, "things"}
	}
	all[audit.K3] = coverage{}
	breaches := []audit.Breach{audit.Breachf(audit.K1, "lost")}
	for _, c := range checksOf(breaches, all, map[string]string{audit.K5: "n3 does not answer"}) {
		want := c.Name != audit.K1 && c.Name != audit.K3 && c.Name != audit.K5
		if c.Held != want {
			t.Errorf("%s: held %v, want %v: %+v", c.Name, c.Held, want, c)
		}
	}
}
