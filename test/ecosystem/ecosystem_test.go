//go:build cluster

package ecosystem

import (
	"os"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// program is one row of the page.
type program struct {
	name     string
	done     string // what the scenario does
	settings []setting
	short    bool // also runs with -short
	scenario func(r *run)
}

// setting is a group of key=value pairs, separated by spaces, and the reason for them.
type setting struct{ pairs, why string }

// Reasons that several programs share.
const (
	exactlyOnceMode = "Turns transactions on."
	shortSession    = "The group waits less for the killed process. The default is 45 s."
)

var programs = []program{
	streams, streamsExactlyOnce, connect, connectExactlyOnce, mirrorMaker, debezium,
	flink, flinkExactlyOnce("INCREMENTING"), flinkExactlyOnce("POOLING"), spark,
	spring, springExactlyOnce, quix, quixExactlyOnce, burrow, transactionsTool, copier,
	pythonSerializers, nodeSerializers,
}

// Runs one program at a time, each against a new cluster. If VTOP_ECOSYSTEM_DOC is set, the page is written to it.
func TestEcosystem(t *testing.T) {
	var rows []*row
	for _, p := range programs {
		if testing.Short() && !p.short {
			continue
		}
		row := &row{program: p}
		rows = append(rows, row)
		row.failed = !t.Run(p.name, func(t *testing.T) {
			p.scenario(newRun(t, row))
			t.Logf("%s: %s", row.version, row.result())
		})
	}
	if left := harness.Leftovers(); len(left) > 0 && !keepFiles(t) {
		t.Errorf("left behind: %v", left)
	}
	if path := os.Getenv("VTOP_ECOSYSTEM_DOC"); path != "" {
		if err := os.WriteFile(path, page(rows), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
