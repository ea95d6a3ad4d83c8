//go:build cluster

package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// adminShell runs lines of bash, in which vtopctl connects to the first node of a cluster.
type adminShell struct{ daily }

const adminSilent = `\A\z`

func adminStart(t *testing.T, nodes int) adminShell {
	c := harness.Start(t, harness.Options{Nodes: nodes, Flags: steady})
	return adminShell{daily{t: t, c: c, env: []string{"VTOPCTL_ENDPOINT=" + c.Nodes[0].Admin, "SHELL=/bin/bash",
		"PATH=" + filepath.Dir(harness.Binary(t, "vtopctl")) + ":" + os.Getenv("PATH")}}}
}

func (s adminShell) check(code int, stdout, stderr, stdin string, args ...string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), dailyLimit)
	defer cancel()
	var out, errOut strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env, cmd.Dir = append(os.Environ(), s.env...), s.t.TempDir()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &errOut
	err := cmd.Run()
	if cmd.ProcessState.ExitCode() != code || !regexp.MustCompile(stdout).MatchString(out.String()) ||
		!regexp.MustCompile(stderr).MatchString(errOut.String()) {
		s.t.Errorf("%q: %v, want exit code %d\nstdout %q, want %s\nstderr %q, want %s", args, err, code, &out, stdout,
			&errOut, stderr)
	}
}

// script runs a line without a terminal, and matches its two outputs.
func (s adminShell) script(code int, stdout, stderr, line string) {
	s.t.Helper()
	s.check(code, stdout, stderr, "", "bash", "-ec", line)
}

// terminal runs a line on a terminal, types an answer, and matches the screen.
func (s adminShell) terminal(code int, screen, answer, line string) {
	s.t.Helper()
	s.check(code, "(?s)"+screen, adminSilent, answer, "script", "-qec", line, "/dev/null")
}

// fill creates a topic with 100 records, of which the group TOPIC-readers has read 10.
func (s adminShell) fill(topic string, flags ...string) {
	s.t.Helper()
	createTopic(s.t, s.c, topic, 1, 1, flags...)
	s.script(0, "", "", fmt.Sprintf("seq 100 | vtopctl topic produce %s --key k; "+
		"vtopctl topic consume %[1]s --group %[1]s-readers -n 10", topic))
}

func TestShell_RepeatedFlags(t *testing.T) {
	s := adminStart(t, 1)
	s.fill("t")
	s.script(2, adminSilent, `--user is given more than once, with "a" and "b"`,
		"vtopctl quota set --user a --user b --produce 1MB/s")
	s.script(2, adminSilent, `--ranges .*"3" and "2"`, "vtopctl topic create u --partitions 3 --ranges 2")
	s.script(2, adminSilent, `--before and --to .*"1" and "2"`, "vtopctl topic trim t --before 1 --to 2")
	for _, command := range []string{"consume t", "trim-prefix t --offset end"} {
		s.script(2, adminSilent, `--range .*"1" and "0"`, "vtopctl topic "+command+" -p 1 -p 0")
	}
	s.script(0, `\A1\n\z`, `--output and --format .*"json" and using "raw"`,
		"vtopctl -o json topic consume t -n 1 --format raw")
	s.script(0, `\A\[`, `--output .*"table" and using "json"`, "vtopctl -o table topic list -ojson")
	s.script(0, "", `--endpoint .*ignoring "first"`, "vtopctl --endpoint first topic list --endpoint $VTOPCTL_ENDPOINT")
	s.script(0, `\A\[`, adminSilent, "vtopctl -o JSON topic list --output json")
	s.script(2, "", `with "\\x1b\[2J"`, `vtopctl topic consume t -k $'\e[2J' -k k`)
	s.script(2, adminSilent, "given twice", "vtopctl topic alter t --config segment.ms=1d --config segment.ms=2d")
	s.script(2, adminSilent, "both set and delete",
		"vtopctl topic alter t --config segment.ms=1d --delete-config segment.ms")

	check := "vtopd --check-config " + strings.Join(s.c.Nodes[0].Args(), " ")
	s.script(0, "valid: node b", `"flag":"--node-id","ignored":"n1","used":"b"`,
		"VTOP_LOG_FORMAT=json "+check+" --node-id b")
	s.script(0, "valid", `flag=--gossip-key ignored="?\(hidden\)"? used="?\(hidden\)`,
		check+" --gossip-key old --gossip-key "+harness.GossipKey)
	s.script(0, "valid", `1:kafka-allow-anonymous" ignored=true used=false`, check+
		" --kafka-listener-settings 1:kafka-allow-anonymous=true --kafka-listener-settings 1:kafka-allow-anonymous=false")
	s.script(0, "valid", `oauth-jwks" ignored="?\(hidden\)`,
		check+" --kafka-listener-settings 1:oauth-jwks=https://me:secret@127.0.0.1/keys,1:oauth-jwks=")
	s.script(2, "", "flag=--nodes ignored=1 used=0", "vtopd dev --nodes 1 --nodes 0")
}

func TestShell_DatesAsOffsets(t *testing.T) {
	s := adminStart(t, 1)
	s.fill("t")
	const reset, form = "vtopctl group offsets reset t-readers t --to ", `\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`
	day := time.Date(time.Now().Year(), 12, 26, 8, 0, 0, 0, time.UTC)
	for _, layout := range []string{"20060102", "2006010215", "200601021504", "20060102150405", "02012006", "01022006",
		"060102", "2006.01.02", "2006/01/02", "2006_01_02", "20060102T1504"} {
		for _, command := range []string{reset, "vtopctl topic trim t --before ", "vtopctl topic consume t --from ",
			"vtopctl topic consume t --until "} {
			if layout == "060102" && strings.Contains(command, "--until") { // a script may have computed this limit
				s.script(0, `t/0 +99 `, form, command+day.Format(layout))
			} else {
				s.script(2, adminSilent, form, command+day.Format(layout))
			}
		}
	}
	s.script(2, adminSilent, form, reset+"0112"+day.Format("06"))
	s.script(2, adminSilent, "2099-01-01T00:00:00Z is in the future", reset+"2099-01-01T00:00:00Z")
	s.script(0, `t/0 +10 +100\n`, "would skip 90 offsets", reset+time.Now().Add(2*time.Second).Format(time.RFC3339)+
		" --dry-run")
	_, err := adminapi.TrimTopic.Call(t.Context(), adminapi.NewClient(s.c.Nodes[0].Admin, nil), adminapi.TrimRequest{
		TopicRequest: adminapi.TopicRequest{Topic: "t"}, To: adminapi.ToTime, Time: time.Now().Add(time.Hour)})
	if !strings.Contains(fmt.Sprint(err), "is in the future") {
		t.Errorf("a trim to a time in the future: %v", err)
	}
	s.script(0, `t/0 +10 +30\n\z`, `\Awarning: group t-readers skips 20 offsets [^\n]*\n\z`, reset+"30")
	s.script(2, adminSilent, `101 is beyond the end, which is at offset 100`, reset+"101")
	s.script(0, `t/0 +30 +100\n\z`, `skips 70 offsets`, reset+"100")
	s.script(0, `t/0 +100 +5\n\z`, adminSilent, reset+"5")
	s.script(0, "", "skip 50 offsets", "vtopctl topic trim t --before 50; "+reset+"latest --dry-run")
	s.script(0, `t/0 +5 +50\n\z`, adminSilent, reset+"earliest")

	reached := day.Format("060102")
	s.script(0, `t/0 +50 +`+reached, "skips", "seq "+reached+" | vtopctl topic produce t; "+reset+reached)
}

func TestShell_AlterThatDeletesRecords(t *testing.T) {
	s := adminStart(t, 1)
	s.fill("t")
	const alter = "vtopctl topic alter t --config "
	const loss = `(?s)retention.ms=7 means 7 milliseconds.*7d.*deletes 100 records \([\d.]+ \w+\).*` +
		`group t-readers has not read 90 of them`
	s.terminal(2, loss+".*Type t to continue.*nothing was changed", "y\n", alter+"retention.ms=7")
	s.terminal(0, loss+".*nothing was changed", "", alter+"retention.ms=7 --dry-run")
	s.script(0, `"records": 100`, adminSilent, alter+"retention.ms=7 --dry-run -o json")
	s.script(2, adminSilent, `\Avtopctl: .*shred`, alter+"retention.ms=7,cleanup.policy=shred")
	s.script(2, adminSilent, "shred", alter+"cleanup.policy=shred --dry-run")
	s.script(2, adminSilent, "--dry-run", "vtopctl topic alter t --ranges 2 --dry-run")
	s.terminal(2, "new records need a key.*100 records.*Type t", "\n", alter+"cleanup.policy=compact")
	s.script(0, "1 range,.*\nconfig -\n", "", "vtopctl topic describe t")
	for _, harmless := range []string{"retention.ms=-1", "retention.ms=1h", "retention.bytes=1GB", "segment.ms=1d"} {
		s.terminal(0, `\Acluster \S+ at [^\n]*\ntopic t: \S+\s+\z`, "", alter+harmless)
	}
	s.terminal(0, "Type t to continue.*topic t: ", "t\n", alter+"retention.ms=50m")
	s.terminal(0, "warning: .*100 records.*topic t: ", "", alter+"retention.ms=40m -y")
	s.script(2, adminSilent, loss+".*nothing was changed.*--yes", alter+"retention.ms=7")
	s.script(0, "retention.ms=2400000", "", "vtopctl topic describe t")
	s.script(0, `\Atopic t: \S+\n\z`, `\Acluster \S+ at .*\nwarning: `+loss, alter+"retention.ms=7 --yes")

	s.fill("c", "--config", "cleanup.policy=compact")
	s.script(0, "", adminSilent, "vtopctl topic alter c --config retention.ms=7")
	for _, change := range []string{"--config cleanup.policy=delete", "--config cleanup.policy=compact,delete",
		"--delete-config cleanup.policy"} {
		s.terminal(2, "up to 100 records.*c-readers has not read up to 90.*Type c", "\n", "vtopctl topic alter c "+change)
	}

	s.fill("b")
	s.script(0, "", "", "vtopctl seal b/0; seq 1000 | vtopctl topic produce b")
	s.script(0, "", "deletes 100 records", "vtopctl topic alter b --config retention.bytes=10 --yes")
	s.eventually(`"log_start": 100,`, "topic describe b -o json")
	s.eventually(`"log_start": 100,`, "topic describe t -o json")
	s.script(0, "", adminSilent, alter+"retention.ms=1")
}

func TestShell_AlterWhileARangeIsDown(t *testing.T) {
	s := adminStart(t, 3)
	createTopic(t, s.c, "t", 3, 1)
	s.c.Eventually(dailyLimit, "a healthy cluster", func() error {
		_, err := s.try(0, "", "", "status")
		return err
	})
	down := s.c.Nodes[1]
	if down == s.c.RaftLeader() {
		down = s.c.Nodes[2]
	}
	down.Kill()
	const alter = "vtopctl topic alter t --config retention.ms="
	s.script(0, "topic t: ", adminSilent, alter+"30d")
	s.terminal(2, `may delete.*t/\d.*Type t`, "\n", "vtopctl topic alter t --delete-config retention.ms")
	s.script(2, adminSilent, `(?s)may delete.*t/\d.*--yes`, alter+"1d")
	s.script(0, `\Atopic t: retention.ms=86400000\n\z`, `warning: .*may delete.*t/\d`, alter+"1d --yes")
}
