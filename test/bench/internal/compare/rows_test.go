//go:build cluster

package compare

import (
	"math"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/internal/apps"
)

// Every row works against real processes, in very short turns. No figure is compared with a limit.
func TestRows_MeasureEveryFigure(t *testing.T) {
	plain := []*System{StartVtop(t, "vtop", ""), StartRelay(t)}
	for _, row := range Rows {
		row.length = 100 * time.Millisecond
		switch row.Name {
		case "consume-wide":
			row.prepare = consumingWide(8 << 20)
		case "keyed-wide":
			row.prepare = keyedSteady(30, false)
		case "idle-ranges":
			row.prepare = idling(3, 30)
		case "roll":
			row.prepare = rolling([]apps.Client{apps.Franz})
		case "floors":
			row.prepare = floors(30)
		case "silent":
			continue // it needs root, and has its own test
		}
		t.Run(row.Name, func(t *testing.T) {
			systems := plain
			if row.setup() != plainSetup {
				systems = []*System{build{name: "vtop"}.start(t, row.setup())}
			}
			checkFigures(t, row, Plan{Rounds: 1}.runRow(t, row, 0, systems))
		})
	}
}

func checkFigures(t *testing.T, row Row, result table) {
	if text := result.String(); !regexp.MustCompile("MB/s|p99|acknowledgement|log/range").MatchString(text) {
		t.Errorf("%s has neither bytes nor times:\n%s", row.Name, text)
	}
	for _, c := range result.columns {
		for figure, values := range c.values {
			optional := regexp.MustCompile("flushes|device|errors|rebalances|repeated|less the writes").MatchString(figure)
			if len(values) != 1 || !optional && !(values[0] > 0) || math.IsInf(values[0], 0) {
				t.Errorf("%s: %s of %s is %v, want one positive number", row.Name, figure, c.system, values)
			}
		}
	}
}

func TestRows_Silent(t *testing.T) {
	if testing.Short() {
		t.Skip("did not run: -short leaves out its two faults")
	}
	row := Rows[len(Rows)-1]
	row.prepare = silencing([]apps.Client{apps.Franz})
	values := Plan{Rounds: 1}.runRow(t, row, 0, []*System{StartVtop(t, "vtop", "")}).columns[0].values
	for _, fault := range []string{"drop", "freeze"} {
		of := func(figure string) float64 { return values[fault+", franz-go: "+figure][0] }
		// No lease moves within a second, so a shorter time means that the fault has missed the server's ranges.
		if of("acknowledgement, silent ranges, s") < 1 || of("delivery, silent ranges, s") < 1 ||
			of("acknowledgement, others, s") <= 0 || of("delivery, others, s") <= 0 {
			t.Errorf("%s: got %v, want a second or more on the silent ranges, and a time on the others", fault, values)
		}
	}
}

func TestRows_WriteProfiles(t *testing.T) {
	plan := Plan{Rounds: 1, ProfileDir: t.TempDir()}
	rows, _ := selectRows(Rows, "sync")
	plan.runRow(t, rows[0], 0, []*System{StartVtop(t, "vtop", "")})
	for pattern, want := range map[string]int{"sync-?-n?.prof": 6, "sync-?-n?.trace": 3} {
		if files, _ := filepath.Glob(filepath.Join(plan.ProfileDir, pattern)); len(files) != want {
			t.Errorf("%s matches %q, want %d files", pattern, files, want)
		}
	}
}
