//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func produceMarked(t *testing.T, c *harness.Cluster, topic, mark string, count int) {
	t.Helper()
	client, err := kgo.NewClient(harness.ClientOptions(c.Bootstrap())...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := harness.WithLimit(t.Context(), 2*time.Minute)
	defer cancel()
	var all []*kgo.Record
	for i := range count {
		all = append(all, &kgo.Record{Topic: topic, Value: fmt.Append(nil, mark, i)})
	}
	if err := client.ProduceSync(ctx, all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func awaitFloor(c *harness.Cluster, topic string, floor int64) {
	c.Eventually(time.Minute, "the floor", func() error {
		if _, lease := c.Holder(topic, 0); lease.Floor < floor {
			return fmt.Errorf("it is %d", lease.Floor)
		}
		return nil
	})
}

// Two nodes acknowledge 2,000 records while the third is down. One of them is set back to before that, without a mark,
// and continues with the third. The last good copy returns afterwards.
func TestSetAside_TheLastCopyOfCommittedRecordsIsKeptAndExported(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "orders", 1, 3)
	produceMarked(t, c, "orders", "early-", 100)
	c.WaitCaughtUp("orders", time.Minute)
	good, _ := c.PlaceHolder("orders", true) // on the Raft leader, so that the lost history has no election
	restored, away := c.Nodes[(good.Index+1)%3], c.Nodes[(good.Index+2)%3]
	away.Kill()
	awaitFloor(c, "orders", 100)
	saved := restored.Dir + "-saved"
	restored.Pause()
	copyDir(t, restored.Dir, saved)
	restored.Resume()
	createTopic(t, c, "forgotten", 1, 3)
	produceMarked(t, c, "forgotten", "gone-", 7)
	produceMarked(t, c, "orders", "lost-", 2000)
	awaitFloor(c, "forgotten", 7)
	awaitFloor(c, "orders", 2100)
	good.Kill()
	restored.Kill()
	removeAll(t, restored.Dir)
	copyDir(t, saved, restored.Dir)
	restored.Start()
	away.Start()
	c.WaitReady()
	produceMarked(t, c, "orders", "later-", 10)
	good.Start()

	setAside := func(p adminapi.Problem) bool {
		return p.Kind == "committed_set_aside" && p.Subject == "orders/0 on "+good.Name
	}
	statusNames(t, away, "the records that were set aside", func(s *adminapi.Status) error {
		if i := slices.IndexFunc(s.Problems, setAside); i < 0 || !strings.Contains(s.Problems[i].Message, "100 to 2099") ||
			!strings.Contains(fmt.Sprint(s.Problems), "offsets 0 to 6 ") {
			return fmt.Errorf("the problems are %+v", s.Problems)
		}
		return nil
	})
	files, _ := filepath.Glob(filepath.Join(good.Dir, "store", "aside", "committed-records-100-*"))
	entries, _ := filepath.Glob(filepath.Join(good.Dir, "store", "aside", "*-raft-*"))
	out, errOut, code := good.Ctl(append([]string{"segment", "export"}, files...)...)
	if code != 0 || strings.Count(out, "\n") != 2000 || strings.Count(out, `"value":"lost-`) != 2000 || len(entries) == 0 {
		t.Fatalf("export: exit %d, %d lines: %s; Raft entries: %v", code, strings.Count(out, "\n"), errOut, entries)
	}
	again := good.CtlCommand("topic", "produce", "orders")
	again.Stdin = strings.NewReader(out)
	if out, err := again.CombinedOutput(); err != nil {
		t.Fatalf("topic produce: %v: %s", err, out)
	}
	if last := c.MustCtl("topic", "consume", "orders", "--from", "2109", "-o", "raw"); last != "lost-1999\n" {
		t.Errorf("the last record is %q", last)
	}
	if text, _ := os.ReadFile(entries[0]); !strings.Contains(string(text), `"Name":"forgotten"`) {
		t.Errorf("%s does not name the lost topic", entries[0])
	}
	if err := os.Remove(files[0]); err != nil {
		t.Fatal(err)
	}
	statusNames(t, away, "no such problem", func(s *adminapi.Status) error {
		if slices.ContainsFunc(s.Problems, setAside) {
			return fmt.Errorf("the problems are %+v", s.Problems)
		}
		return nil
	})
}

// Two disks are copied while the cluster is stopped, and are put back later without a mark. Both histories begin with a
// start of the cluster, so they have the same epochs, and usually the same terms.
func TestSetAside_ALostHistoryWithTheSameEpochsIsKept(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	restored, good := c.Nodes[:2], c.Nodes[2]
	write := func(mark string, count int, floor int64) {
		c.WaitReady()
		produceMarked(t, c, "orders", mark, count)
		awaitFloor(c, "orders", floor)
	}
	each := func(nodes []*harness.Node, do func(*harness.Node)) {
		for _, n := range nodes {
			do(n)
		}
	}
	createTopic(t, c, "orders", 1, 3)
	write("early-", 100, 100)
	c.WaitCaughtUp("orders", time.Minute)
	each(c.Nodes, (*harness.Node).Kill)
	each(restored, func(n *harness.Node) { copyDir(t, n.Dir, n.Dir+"-saved") })
	each(c.Nodes, (*harness.Node).Start)
	write("lost-", 60, 160)
	c.WaitCaughtUp("orders", time.Minute)
	each(c.Nodes, (*harness.Node).Kill)
	each(restored, func(n *harness.Node) {
		removeAll(t, n.Dir)
		copyDir(t, n.Dir+"-saved", n.Dir)
		n.Start()
	})
	write("later-", 120, 220)
	good.Start()

	statusNames(t, restored[0], "the records that were set aside", func(s *adminapi.Status) error {
		if !slices.ContainsFunc(s.Problems, func(p adminapi.Problem) bool {
			return p.Subject == "orders/0 on "+good.Name && strings.Contains(p.Message, "100 to 159")
		}) {
			return fmt.Errorf("the problems are %+v", s.Problems)
		}
		return nil
	})
	files, _ := filepath.Glob(filepath.Join(good.Dir, "store", "aside", "committed-records-*"))
	out, errOut, code := good.Ctl(append([]string{"segment", "export"}, files...)...)
	if code != 0 || strings.Count(out, "\n") != 60 || strings.Count(out, `"value":"lost-`) != 60 {
		t.Fatalf("export: exit %d: %s%s", code, out, errOut)
	}
	c.Eventually(2*time.Minute, "the node that returned leads", func() error {
		if _, errOut, code := good.Ctl("lease", "transfer", "orders/0", "--to", good.Name); code != 0 {
			return errors.New(errOut)
		} else if holder, _ := c.Holder("orders", 0); holder != good {
			return errors.New("another node leads")
		}
		return nil
	})
	if got := c.MustCtl("topic", "consume", "orders", "--from", "100", "-o", "raw"); strings.Count(got, "later-") != 120 {
		t.Errorf("it serves %q", got)
	}
}
