//go:build cluster

package clients

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// franzSkips lists, with the reason, the kgo tests that cannot pass or that need another server.
var franzSkips = []struct{ tests, why string }{
	{"TestOAuthAuth", "needs a server that accepts tokens without a signature"},
}

// Runs franz-go's unmodified producer, consumer and group tests against three vtopd processes.
func TestFranzGo_OwnTests(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--log-level", "info"}})
	// Only the tests of SCRAM log in, and they cannot use TLS.
	scram := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-256"}})
	createUser(scram, appUser)
	var skips []string
	for _, s := range franzSkips {
		skips = append(skips, s.tests)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", "test", "-count=1", "-v", "-timeout", "19m", "-run", os.Getenv("VTOP_FEATURES"),
		"-skip", "^("+strings.Join(skips, "|")+")$",
		"github.com/twmb/franz-go/pkg/kgo")
	cmd.Dir = programs("go")
	cmd.Env = append(os.Environ(), "KGO_SEEDS="+strings.Join(c.Bootstrap(), ","), "KGO_TEST_RECORDS="+franzRecords(),
		"KGO_LOG_LEVEL=none", "KGO_TEST_SCRAM_SEEDS="+scram.Nodes[0].Kafka, "KGO_TEST_SCRAM="+appUser+":"+password)
	out, err := cmd.CombinedOutput()
	res := newResults("franz-go")
	for _, m := range regexp.MustCompile(`(?m)^ *--- (PASS|FAIL|SKIP): (\S+)`).FindAllStringSubmatch(string(out), -1) {
		o := map[string]outcome{"PASS": ok, "FAIL": failed, "SKIP": notRun}[m[1]]
		res.cells = append(res.cells, result{Client: "franz-go", Feature: m[2], Outcome: o})
		if o == failed || o == notRun && (strings.HasPrefix(m[2], "TestSCRAM") || strings.Contains(m[2], "Share")) {
			t.Errorf("%s: %s", m[2], m[1])
		}
	}
	t.Logf("%d tests ended", len(res.cells))
	if err != nil {
		t.Errorf("go test: %v: %s", err, failures(string(out)))
	}
	if err := res.keep(os.Getenv("VTOP_FEATURES") == ""); err != nil {
		t.Error(err)
	}
}

// failures returns the lines that tests wrote before they failed.
func failures(out string) string {
	var keep []string
	lines := strings.Split(out, "\n")
	for i, line := range lines {
		if strings.Contains(line, "--- FAIL: ") {
			keep = append(keep, lines[i:min(len(lines), i+12)]...)
		}
		if strings.Contains(line, "_test.go:") {
			keep = append(keep, line)
		}
	}
	return strings.Join(keep[max(0, len(keep)-80):], "\n")
}

// franzRecords is how many records its ETL tests move; franz-go's own default is 500 000.
func franzRecords() string {
	if n := os.Getenv("VTOP_FRANZ_RECORDS"); n != "" {
		return n
	}
	return "50000"
}
