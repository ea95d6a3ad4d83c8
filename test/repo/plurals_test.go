package repo

import (
	"slices"
	"strings"
	"testing"
)

// neverOne has parts of the messages whose count cannot be 1.
var neverOne = []string{
	"%d repairs on %s are waiting", "%d ranges take no writes", "%d replicas of %s need", "one of its %d voters",
	"%d ranges: the limit", "grows from %d to %d ranges", "in all, %d records", "%d repairs (%s) go on",
	"%d nodes have just started", `"%d ranges of %s`, "%d records per second", "the first %d records",
}

// Messages for people say "1 range", which phrase.Counted does for them.
func TestMessages_CountsAgreeWithTheirNouns(t *testing.T) {
	const counted = `%d (more )?(ranges|records|replicas|reasons|segments|leases|voters|nodes|members|repairs|topics|` +
		`groups|faults|offsets)\b`
	for _, line := range grep(t, "-nE", counted, "--", "cmd/*.go", "drill/*.go", "cluster/inspect/*.go", ":!*_test.go") {
		if !slices.ContainsFunc(neverOne, func(part string) bool { return strings.Contains(line, part) }) {
			t.Errorf("use phrase.Counted, or add the message to neverOne:\n%s", line)
		}
	}
}
