//go:build cluster

package kafkadiff

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "regenerate the table in docs/kafka.md")

// docs/kafka.md must list exactly the intended differences.
func TestDocs_Differences(t *testing.T) {
	const page, command = root + "/docs/kafka.md", "go test -tags cluster ./test/kafkadiff -run TestDocs -update"
	const begin, end = "<!-- differences: " + command + " -->\n", "<!-- end -->"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), begin)
	have, after, ok := strings.Cut(rest, end)
	if !ok {
		t.Fatalf("%s lacks the lines %q and %q", page, begin, end)
	}
	want := "| when | Kafka | vtop |\n| --- | --- | --- |\n"
	for _, row := range intendedDifferences {
		want += fmt.Sprintf("| %s | %s | %s |\n", row.when, row.kafka, row.vtop)
	}
	if *update {
		if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if have != want {
		t.Errorf("the differences in docs/kafka.md are outdated; run: %s", command)
	}
}
