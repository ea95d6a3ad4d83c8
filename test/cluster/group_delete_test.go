//go:build cluster

package cluster

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

// A job has left VTOP_GROUPS groups behind. A Kafka client deletes a tenth of them, and vtopctl the others by their
// idle time. A group with a member stays, and so does a share group with unfinished records.
func TestGroupDelete_ManyEndedGroups(t *testing.T) {
	groups, err := strconv.Atoi(cmp.Or(os.Getenv("VTOP_GROUPS"), "2000"))
	if err != nil {
		t.Fatalf("VTOP_GROUPS: %v", err)
	}
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	ctl := func(want int, line string) string {
		t.Helper()
		start := time.Now()
		out, stderr, code := c.Running()[0].Ctl(strings.Fields(line)...)
		if t.Logf("%s: %s", line, time.Since(start).Round(time.Millisecond)); code != want {
			t.Fatalf("exit code %d, want %d: %s\n%s", code, want, stderr, out[max(0, len(out)-500):])
		}
		return out
	}
	createTopic(t, c, "work", 1, 3)
	admin := kadm.NewClient(groupClient(t, c))
	ids := commitEndedGroups(t, c, groups)
	beginQueue(t, c, "queue")
	harness.StartMembers(t, c.Bootstrap(), "job-running", "work", 1)
	harness.Eventually(t, time.Minute, "the member", func() error {
		if out, _, _ := c.Running()[0].Ctl("group", "describe", "job-running"); !strings.Contains(out, "Stable") {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
	ctl(0, "group list")

	start := time.Now()
	deleted, err := admin.DeleteGroups(t.Context(), ids[:groups/10]...)
	if err = cmp.Or(err, deleted.Error()); err != nil {
		t.Fatal(err)
	}
	t.Logf("DeleteGroups for %d groups: %s", len(deleted), time.Since(start).Round(time.Millisecond))
	time.Sleep(2 * time.Second) // the idle time below
	left := groups - len(deleted)
	for _, step := range []struct {
		code       int
		line, want string
	}{
		{0, "--idle-for 1h", "0 groups deleted\n"},
		{3, "job-running queue --dry-run", "0 groups would be deleted, 2 kept"},
		{0, "--idle-for 1s --dry-run", humanize.Comma(int64(left)) + " groups would be deleted, 1 kept"},
		{2, "--idle-for 1s", ""},
		{0, "--idle-for 1s --yes", humanize.Comma(int64(left)) + " groups deleted, 1 kept"},
		{1, "queue none --force", "1 group deleted, 1 not found"},
	} {
		if out := ctl(step.code, "group delete "+step.line); !strings.Contains(out, step.want) {
			t.Fatalf("%s: the output lacks %q: %s", step.line, step.want, out[max(0, len(out)-500):])
		}
	}
	harness.Eventually(t, time.Minute, "one group", func() error {
		if out := ctl(0, "group list"); strings.Count(out, "job-") != 1 || !strings.Contains(out, "job-running") {
			return fmt.Errorf("got %s", out[:min(len(out), 500)])
		}
		return nil
	})
}

func groupClient(t *testing.T, c *harness.Cluster) *kgo.Client {
	client, err := kgo.NewClient(harness.ClientOptions(c.Bootstrap())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// commitEndedGroups creates groups with one offset. The id of the last one is not UTF-8.
func commitEndedGroups(t *testing.T, c *harness.Cluster, groups int) (ids []string) {
	const clients = 300
	for i := range groups {
		ids = append(ids, fmt.Sprint("job-", i))
	}
	ids[groups-1] += "\xff"
	var offsets kadm.Offsets
	offsets.AddOffset("work", 0, 0, -1)
	var wg sync.WaitGroup
	for first := range clients {
		admin := kadm.NewClient(groupClient(t, c))
		wg.Go(func() {
			defer admin.Close()
			for i := first; i < groups && !t.Failed(); i += clients {
				if err := admin.CommitAllOffsets(t.Context(), ids[i], offsets); err != nil {
					t.Errorf("commit for %q: %v", ids[i], err)
				}
			}
		})
	}
	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
	return ids
}

// beginQueue creates a share group without members, and a record that it has not finished.
func beginQueue(t *testing.T, c *harness.Cluster, id string) {
	client := groupClient(t, c)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "work"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	req := kmsg.AlterShareGroupOffsetsRequest{GroupID: id, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "work", Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)}}}
	if resp, err := req.RequestWith(t.Context(), client); err != nil || resp.ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}
}
