//go:build cluster

package kafkadiff

import (
	"flag"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

var update = flag.Bool("update", false, "regenerate the tables in docs/kafka.md and docs/kafka-differences.md")

// docs/kafka-differences.md must list exactly the intended differences, with a table for each rank. docs/kafka.md
// repeats the risky ones.
func TestDocs_Differences(t *testing.T) {
	if *update {
		t.Setenv("VTOP_UPDATE_DOCS", "1")
	}
	names := map[rank]string{risky: "risky", needsChange: "needs a change", safer: "safer", detail: "details"}
	for _, row := range intendedDifferences {
		if names[row.rank] == "" {
			t.Errorf("the difference %q has no rank: choose one by its consequence for a user", row.when)
		}
	}
	for r, name := range names {
		doctest.Table(t, "docs/kafka-differences.md", "differences: "+name, rowsOfRank(r))
	}
	doctest.Table(t, "docs/kafka.md", "differences: "+names[risky], rowsOfRank(risky))
}

func rowsOfRank(r rank) [][]string {
	rows := [][]string{{"when", "Kafka", "vtop"}}
	for _, row := range intendedDifferences {
		if row.rank == r {
			rows = append(rows, []string{row.when, row.kafka, row.vtop})
		}
	}
	return rows
}
