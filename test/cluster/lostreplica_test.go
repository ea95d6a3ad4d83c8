//go:build cluster

package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// writeLedger writes at least count records to the first range of a topic, in many small batches.
func writeLedger(t *testing.T, c *harness.Cluster, topic string, count int, first uint64) []harness.Ack {
	ledger := harness.StartLedger(t, c.Bootstrap(), topic, harness.LedgerOptions{Ranges: 1, Size: 100, InFlight: 8,
		First: first})
	ledger.WaitMore(count, time.Minute)
	return ledger.Stop(time.Minute)
}

// loseJournals kills all nodes, and starts them without the disk of their write journals.
func loseJournals(t *testing.T, c *harness.Cluster, journals string) {
	for _, n := range c.Nodes {
		n.Kill()
	}
	files, _ := filepath.Glob(filepath.Join(journals, "*"))
	for _, file := range files {
		if err := os.RemoveAll(file); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes {
		if err := os.WriteFile(filepath.Join(n.Dir, "store", layout.AcceptLossFile), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		n.Start()
	}
	c.WaitReady()
}

// planRecovery waits until all voters of a topic's first range are lost, and returns the dry run.
func planRecovery(c *harness.Cluster, topic string, args ...string) (plan adminapi.RecoverPlan) {
	c.Eventually(time.Minute, "a plan for "+topic, func() error {
		out, errOut, _ := c.Nodes[0].Ctl(append([]string{"range", "recover", topic + "/0", "--dry-run", "-o", "json"},
			args...)...)
		plan = adminapi.RecoverPlan{}
		if err := json.Unmarshal([]byte(out), &plan); err != nil || plan.Range == "" ||
			slices.ContainsFunc(plan.Voters, func(v adminapi.RecoverVoter) bool { return v.State != "lost" }) {
			return fmt.Errorf("%s%s", out, errOut)
		}
		return nil
	})
	return plan
}

// recoverAndCheck carries out a plan. The range must then have the records below its end, and take new ones
// above all earlier offsets.
func recoverAndCheck(t *testing.T, c *harness.Cluster, topic string, plan adminapi.RecoverPlan,
	acks []harness.Ack) []harness.Ack {
	t.Helper()
	c.MustCtl("range", "recover", plan.Range, "--from", plan.From, "--accept-data-loss", "--confirm", plan.Range)
	kept := slices.DeleteFunc(slices.Clone(acks), func(a harness.Ack) bool { return a.Offset >= plan.KeepEnd })
	more := writeLedger(t, c, topic, 20, acks[len(acks)-1].ID+1_000_000)
	if more[0].Offset <= acks[len(acks)-1].Offset+1 || !plan.Gap || plan.NothingLost && len(kept) < len(acks) {
		t.Fatalf("%d of %d records are kept, and new ones begin at %d; the plan was %+v", len(kept), len(acks),
			more[0].Offset, plan)
	}
	c.WaitInSync(topic, 2*time.Minute)
	c.VerifyLedger(topic, append(kept, more...))
	return append(kept, more...)
}

// lostFrom lists the acknowledged offsets from end on.
func lostFrom(acks []harness.Ack, end int64) (lost []adminapi.LostOffsets) {
	for _, a := range acks {
		if last := len(lost) - 1; last >= 0 && lost[last].To == a.Offset {
			lost[last].To++
		} else if a.Offset >= end {
			lost = append(lost, adminapi.LostOffsets{From: a.Offset, To: a.Offset + 1, Promised: true})
		}
	}
	return lost
}

// All nodes lose their write journals, twice. Sealed records keep their offsets, and the loss is reported exactly.
func TestDamage_JournalLossKeepsIntactRecords(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			journals := t.TempDir()
			c := harness.Start(t, harness.Options{Nodes: nodes, Flags: append([]string{"--journal-dir", journals}, steady...)})
			acks := map[string][]harness.Ack{}
			for _, topic := range []string{"idle", "busy"} {
				createTopic(t, c, topic, 1, nodes)
				acks[topic] = writeLedger(t, c, topic, 1000, 1)
				c.MustCtl("seal", topic+"/0")
				c.WaitCaughtUp(topic, time.Minute)
			}
			sealed := int64(len(acks["busy"]))
			for range 2 {
				acks["busy"] = append(acks["busy"], writeLedger(t, c, "busy", 100, acks["busy"][len(acks["busy"])-1].ID+1000)...)
				c.WaitCaughtUp("busy", time.Minute)
				loseJournals(t, c, journals)

				idle, busy := planRecovery(c, "idle"), planRecovery(c, "busy")
				want := lostFrom(acks["busy"], busy.KeepEnd) // none if the journal was recycled just in time
				if busy.KeepEnd <= sealed || busy.NothingLost || !slices.Equal(busy.Lost, want) {
					t.Errorf("the plan for the busy range is %+v, want the loss %+v", busy, want)
				}
				if !idle.NothingLost {
					t.Errorf("the plan for the idle range is %+v", idle)
				}
				acks["busy"] = recoverAndCheck(t, c, "busy", busy, acks["busy"])
				acks["idle"] = recoverAndCheck(t, c, "idle", idle, acks["idle"])
				c.MustCtl("seal", "idle/0")
				c.WaitCaughtUp("idle", time.Minute)
			}
		})
	}
}

// A batch in the middle of the only replica's tail is damaged. The records before it keep their offsets, and those
// after it can be exported. A group learns what it has missed.
func TestDamage_RecordsBeyondThePrefixAreSetAside(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: steady})
	n := c.Nodes[0]
	createTopic(t, c, "ledger", 1, 1)
	acks := writeLedger(t, c, "ledger", 1000, 1)
	var offsets kadm.Offsets
	offsets.AddOffset("ledger", 0, 0, -1)
	if err := admin(t, c).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	offsets.AddOffset("ledger", 0, int64(len(acks)), -1)
	if err := admin(t, c).CommitAllOffsets(t.Context(), "ahead", offsets); err != nil {
		t.Fatal(err)
	}
	tail := filepath.Join(c.RangeDir("ledger", 0, n), layout.FileName(0, layout.Log))
	n.Stop(time.Minute)
	data, err := os.ReadFile(tail)
	if err != nil {
		t.Fatal(err)
	}
	clear(data[len(data)/2:][:20])
	if err := os.WriteFile(tail, data, 0o600); err != nil {
		t.Fatal(err)
	}
	n.Start()
	n.WaitReady()

	plan := planRecovery(c, "ledger", "--from", n.Name)
	end := int64(len(acks))
	if want := []adminapi.LostOffsets{{From: plan.KeepEnd, To: end, Promised: true}}; !slices.Equal(plan.Lost, want) ||
		plan.KeepEnd < end/3 {
		t.Fatalf("the plan is %+v, want the loss %+v", plan, want)
	}
	if text := fmt.Sprint(plan.Warnings); strings.Contains(text, "offsets reset") {
		t.Errorf("no group needs a reset, but the warnings are %s", text)
	}
	written := int64(len(recoverAndCheck(t, c, "ledger", plan, acks))) - plan.KeepEnd
	var ahead adminapi.GroupDetail
	if n.CtlJSON(&ahead, "group", "describe", "ahead"); ahead.Lag != written {
		t.Errorf("the group that had read the lost records has the lag %d, want %d", ahead.Lag, written)
	}

	n.KeepsAside("*", "it has the records that the recovery gave up")
	files, _ := filepath.Glob(filepath.Join(n.Dir, "store", layout.AsideDir, "*", "*"+layout.Log))
	out, errOut, code := n.Ctl(append([]string{"segment", "export", "--from", fmt.Sprint(plan.KeepEnd), "--skip-damage"},
		files...)...)
	if got := int64(strings.Count(out, "\n")); code != 3 || got >= end-plan.KeepEnd || got < end-plan.KeepEnd-16 {
		t.Errorf("the export of %v has %d of the %d lost records, and exits with %d: %s", files, got, end-plan.KeepEnd, code,
			errOut)
	}
	var group adminapi.GroupDetail
	n.CtlJSON(&group, "group", "describe", "billing")
	if group.NeverRead != end-plan.KeepEnd || group.Unread[0].Cause != adminapi.CauseRecovery {
		t.Errorf("the group has never read %+v, want the offsets from %d to %d", group.Unread, plan.KeepEnd, end)
	}
}

// A range whose records were all deleted or tiered has no record that shows an epoch. It still has lost nothing.
func TestDamage_JournalLossKeepsARangeWithoutLocalRecords(t *testing.T) {
	journals := t.TempDir()
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: append([]string{"--journal-dir", journals}, steady...)})
	createTopic(t, c, "ledger", 1, 1)
	end := int64(len(writeLedger(t, c, "ledger", 100, 1)))
	c.MustCtl("topic", "trim", "ledger", "--before", "end", "--yes")
	c.Eventually(time.Minute, "the deletion of the segment", func() error {
		if files, _ := filepath.Glob(filepath.Join(c.RangeDir("ledger", 0, c.Nodes[0]), "*"+layout.Log)); len(files) > 0 {
			return fmt.Errorf("%v are left", files)
		}
		return nil
	})
	loseJournals(t, c, journals)

	plan := planRecovery(c, "ledger")
	if !plan.NothingLost || plan.KeepEnd != end {
		t.Fatalf("the plan is %+v, want no loss below %d", plan, end)
	}
	c.MustCtl("range", "recover", plan.Range, "--from", plan.From, "--accept-data-loss", "--confirm", plan.Range)
	if more := writeLedger(t, c, "ledger", 20, 1_000_000); more[0].Offset <= end {
		t.Errorf("new records begin at %d, want a gap from %d on", more[0].Offset, end)
	}
}
