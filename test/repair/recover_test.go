//go:build cluster

package repair

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// recoverOn runs vtopd recover with the flags of a stopped node, under wrap if that is given.
func recoverOn(t *testing.T, n *harness.Node, wrap []string, args ...string) (out string, err error) {
	t.Helper()
	argv := append(wrap, harness.Binary(t, "vtopd"), "recover")
	argv = append(append(argv, n.Args()...), args...)
	var b bytes.Buffer
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = &b, &b
	err = cmd.Run()
	return b.String(), err
}

// wantRecover runs vtopd recover, and expects it to succeed and print text.
func wantRecover(t *testing.T, n *harness.Node, text string, args ...string) string {
	t.Helper()
	out, err := recoverOn(t, n, nil, args...)
	if err != nil || !strings.Contains(out, text) {
		t.Fatalf("recover %v on %s: %v, want %q in:\n%s", args, n.Name, err, text, out)
	}
	return out
}

func wipe(t *testing.T, n *harness.Node) {
	t.Helper()
	if err := os.RemoveAll(n.Dir); err != nil {
		t.Fatal(err)
	}
}

// Two of three machines, a majority of the Raft voters, are lost permanently. The metadata is rebuilt from the
// remaining disk. All its records are readable, a lost node that returns with its old disk is refused, and empty
// nodes with the old names make the ranges healthy again.
func TestRecoverMetadata_OneOfThreeDisksSurvives(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base, TLS: true})
	createTopic(t, c, "ledger", 4, 3, smallSegments...)
	acks := fill(t, c, 4, 8*mib, 4096, 1)
	c.WaitCaughtUp("ledger", 60*time.Second)
	old, burnt, survivor := c.Nodes[0], c.Nodes[1], c.Nodes[2]

	if out, err := recoverOn(t, survivor, nil); err == nil || !strings.Contains(out, "stop it first") {
		t.Errorf("recover on a running node: %v\n%s", err, out)
	}
	survivor.Kill()
	if out, err := recoverOn(t, survivor, nil, "--accept-data-loss"); err == nil ||
		!strings.Contains(out, "is running at") {
		t.Errorf("recover while the other voters run: %v\n%s", err, out)
	}
	old.Pause()
	burnt.Kill()
	if out, err := recoverOn(t, survivor, nil, "--accept-data-loss"); err == nil ||
		!strings.Contains(out, "it may be hung") {
		t.Errorf("recover while another voter hangs: %v\n%s", err, out)
	}
	old.Kill()
	wipe(t, burnt)

	t.Log(wantRecover(t, survivor, "Nothing was changed"))
	t.Log(wantRecover(t, survivor, "is the only Raft voter", "--accept-data-loss"))
	wantRecover(t, survivor, "Nothing to recover", "--accept-data-loss")

	survivor.Start()
	survivor.WaitReady()
	c.VerifyReadable("ledger", acks)
	if out, _, _ := survivor.Ctl("status", "--all"); !strings.Contains(out, "recovered from "+survivor.Name) ||
		!strings.Contains(out, "ledger/0 has 1 of 3") || strings.Contains(out, "health  ok") {
		t.Errorf("status does not show the recovery and the missing replicas:\n%s", out)
	}

	old.Start()
	if code := old.WaitEnd(60 * time.Second); code != 2 ||
		!strings.Contains(old.LogTail(20), "the cluster continues without it as generation 2") {
		t.Errorf("the old disk of %s ends with %d:\n%s", old.Name, code, old.LogTail(20))
	}
	wipe(t, old)
	old.Start()
	burnt.Start()
	c.WaitReady()
	healthy(t, c, "ledger", 4, 3)
	acks = append(acks, fill(t, c, 4, mib, 4096, after(acks))...)
	c.VerifyLedger("ledger", acks)
}

// healthy waits until every range of a topic has the given number of voters in sync.
func healthy(t *testing.T, c *harness.Cluster, topic string, ranges int, voters int) {
	t.Helper()
	c.Eventually(3*time.Minute, fmt.Sprintf("%d voters of each range of %s", voters, topic), func() error {
		for i := range ranges {
			d, err := c.Running()[0].LeaseDetail(topic, int32(i))
			if err != nil {
				return err
			}
			if n := following(d); n != voters || len(d.Replicas) != voters {
				return fmt.Errorf("%s/%d has %d of %d: %+v", topic, i, n, voters, d.Replicas)
			}
		}
		return nil
	})
}

func following(d *adminapi.LeaseDetail) (n int) {
	for _, r := range d.Replicas {
		if r.Role == "voter" && (r.State == "leading" || r.State == "following") {
			n++
		}
	}
	return n
}

// vtopd recover is killed at each system call that modifies the disk. The node then has either the old or the new
// metadata, and running the command again completes the recovery.
func TestRecoverMetadata_KilledAtEveryStep(t *testing.T) {
	strace, err := exec.LookPath("strace")
	if err != nil {
		t.Skipf("did not run: %v", err)
	}
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	c.EndsUnwell("only one node is left for the three replicas of the target")
	createTopic(t, c, "ledger", 1, 3)
	acks := fill(t, c, 1, mib/4, 1024, 1)
	c.WaitCaughtUp("ledger", 60*time.Second)
	for _, n := range c.Nodes {
		n.Kill()
	}
	survivor := c.Nodes[2]
	saved := filepath.Join(t.TempDir(), "saved")
	copyDir(t, survivor.Dir, saved)
	kills := 0
	for _, call := range []string{"mkdirat", "fdatasync", "fsync", "renameat", "unlinkat"} {
		for n := 1; ; n++ {
			wipe(t, survivor)
			copyDir(t, saved, survivor.Dir)
			trace := []string{strace, "-f", "-qq", "-o", "/dev/null", "-e", "trace=" + call, "-e",
				fmt.Sprintf("inject=%s:signal=KILL:when=%d", call, n)}
			out, err := recoverOn(t, survivor, trace, "--accept-data-loss")
			var exit *exec.ExitError
			if errors.As(err, &exit) && exit.Exited() && exit.ExitCode() != 137 {
				t.Skipf("did not run: strace can't trace here: %v\n%s", err, out)
			}
			if err == nil {
				break
			}
			kills++
			if out, err := recoverOn(t, survivor, nil, "--accept-data-loss"); err != nil {
				t.Fatalf("after a kill at %s number %d: %v\n%s", call, n, err, out)
			}
			wantRecover(t, survivor, "Nothing to recover")
		}
	}
	t.Logf("killed %d times", kills)
	if kills < 10 {
		t.Errorf("killed only %d times", kills)
	}
	survivor.Start()
	survivor.WaitReady()
	c.VerifyReadable("ledger", acks)
}

func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("cp -a %s %s: %v: %s", from, to, err, out)
	}
}

// Three of five machines, with a majority of the Raft voters, are lost. Both surviving disks are used. Ranges with a
// majority on them are complete. The operator can recover a range whose only replica is on the second disk, and
// delete a topic without any replica.
func TestRecoverMetadata_TwoOfFiveDisksSurvive(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 5, Flags: base})
	first, second := c.Nodes[3], c.Nodes[4]
	createTopic(t, c, "ledger", 10, 3)
	acks := fill(t, c, 10, 2*mib, 1024, 1)
	next := after(acks)
	c.WaitCaughtUp("ledger", 60*time.Second)
	var gone string // a topic whose only replica is on a lost node
	for i := range 20 {
		name := fmt.Sprintf("single-%d", i)
		createTopic(t, c, name, 1, 1)
		if holder, _ := c.Holder(name, 0); holder != first && holder != second {
			gone = name
			break
		}
	}
	for _, n := range c.Nodes {
		n.Kill()
	}
	out, err := recoverOn(t, first, nil, first.Dir, second.Dir)
	if err != nil || !strings.Contains(out, "Recover from ") {
		t.Fatalf("compare: %v\n%s", err, out)
	}
	t.Log(out)
	if strings.Contains(out, "Recover from "+second.Dir) {
		first, second = second, first
	}
	out = wantRecover(t, first, "is the only Raft voter", "--survivor", second.Name, "--accept-data-loss")
	t.Log(out)
	_, generation, _ := strings.Cut(out, "--join-generation ")
	generation, _, _ = strings.Cut(generation, " ")
	first.Start()
	second.Start() // too early: the error says what to do
	if code := second.WaitEnd(60 * time.Second); code != 2 ||
		!strings.Contains(second.LogTail(20), "--join-generation "+generation) {
		t.Errorf("%s ends with %d:\n%s", second.Name, code, second.LogTail(20))
	}
	wantRecover(t, second, "will join generation", "--join-generation", generation)
	wantRecover(t, second, "Nothing to do", "--join-generation", generation)
	second.Start()
	first.WaitReady()
	second.WaitReady()

	lost := map[int32]bool{}
	chosen := 0
	for i := range int32(10) {
		args := []string{"range", "recover", rangeName(i), "--accept-data-loss", "--confirm", rangeName(i), "--from"}
		switch command := "vtopctl range recover " + rangeName(i) + " "; {
		case strings.Contains(out, command+"--from NODE --empty"):
			lost[i] = true
			args = append(args, first.Name, "--empty")
		case strings.Contains(out, command):
			chosen++
			args = append(args, second.Name)
		default:
			continue
		}
		c.Eventually(60*time.Second, "recover "+rangeName(i), func() error {
			if _, errOut, code := first.Ctl(args...); code != 0 {
				return fmt.Errorf("exit %d: %s", code, errOut)
			}
			return nil
		})
	}
	t.Logf("%d ranges continue from %s by choice, %d start again empty", chosen, second.Name, len(lost))
	acks = slices.DeleteFunc(acks, func(a harness.Ack) bool { return lost[a.Range] })
	acks = append(acks, fill(t, c, 10, mib/2, 1024, next)...)
	c.VerifyReadable("ledger", acks)
	if _, errOut, code := first.Ctl("topic", "delete", gone); gone != "" && code != 0 {
		t.Errorf("delete topic %s, which has no replica: exit %d: %s", gone, code, errOut)
	}
	for _, n := range c.Nodes[:3] {
		wipe(t, n)
		n.Start()
	}
	c.WaitReady()
	healthy(t, c, "ledger", 10, 3)
	c.VerifyLedger("ledger", acks)
}
