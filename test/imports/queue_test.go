//go:build cluster

package imports

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/internal/queue"
)

func TestMove_AShareGroupContinuesAtItsOldestUnfinishedRecord(t *testing.T) {
	apache := external.StartApache(t, 1, "share.coordinator.state.topic.min.isr=1",
		"share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1")
	from, c := connect(t, apache.Seeds()), startTarget(t, 1)
	from.create("jobs", 1)
	from.write("jobs", "a", "b")
	queue.Configure(t, from.client(), "share.auto.offset.reset=earliest")
	queue.Work(t, from.seeds, "jobs", "b")
	from.write("jobs", "c", "d")
	queue.Work(t, from.seeds, "jobs", "d", "c")

	c.ctl("import start old --wait --topics jobs --from "+from.address(), 0)
	c.ctlSoon("import finish old --yes", 0, "it is a share group")
	c.write("jobs", "e")
	if got := queue.Work(t, c.Bootstrap(), "jobs", "e"); got != "c d e" {
		t.Errorf("the group has got %q, want c d e", got)
	}
}

func TestMove_AStandbyHasTheStartOfAShareGroup(t *testing.T) {
	from, c := startTarget(t, 1), startTarget(t, 1)
	from.create("jobs", 1)
	from.write("jobs", "a", "b", "c")
	queue.Configure(t, from.client(), "share.auto.offset.reset=earliest", "share.delivery.count.limit=1000")
	queue.Work(t, from.seeds, "jobs", "c", "b")
	c.ctl("import start old --wait --topics jobs --from "+from.address(), 0)
	c.Eventually(time.Minute, "the offsets are staged", func() error {
		_, err := c.Nodes[0].Metric(`vtop_import_offsets_timestamp_seconds{import="old"}`)
		return err
	})
	time.Sleep(6 * time.Second) // for the next round of staging
	from.Nodes[0].Kill()
	c.ctlSoon("import finish old --force --yes", 0)
	c.write("jobs", "d")
	if got := queue.Work(t, c.Bootstrap(), "jobs", "d"); got != "b c d" {
		t.Errorf("the group has got %q, want b c d", got)
	}
}
