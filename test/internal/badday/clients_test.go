//go:build cluster

package badday

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// rate is the number of records a second of each application.
	rate      = 20
	appRanges = 10

	compacted, tiered, tieredRanges = shop + "-compacted", shop + "-tiered", 3
)

// applications each write and read their own topic.
var applications = []apps.Options{
	{Topic: shop + "-group-java", Client: apps.Java, BlockingCommit: true},
	{Topic: shop + "-group-librdkafka", Client: apps.Librdkafka},
	{Topic: shop + "-group-franz", Client: apps.Franz, NewProtocol: true},
	{Topic: shop + "-transactions-java", Client: apps.Java, Transactions: true},
	{Topic: shop + "-transactions-librdkafka", Client: apps.Librdkafka, Transactions: true},
	{Topic: shop + "-queue-java", Client: apps.Java, Queue: true},
	{Topic: shop + "-queue-franz", Client: apps.Franz, Queue: true},
}

// clients are all that use the cluster during the day.
type clients struct {
	*site
	t    *testing.T
	apps []*apps.App
	// began is the start of the day, and judged the end of the last scene.
	began, judged time.Time
	// ledgers write to the compacted and the tiered topic.
	ledgers map[string]*harness.Ledger
}

func createTopic(name string, ranges int, settings ...string) []string {
	args := []string{"topic", "create", name, "--ranges", strconv.Itoa(ranges)}
	for _, s := range settings {
		args = append(args, "--config", s)
	}
	return args
}

func startClients(t *testing.T, s *site) *clients {
	n := s.members[0]
	mustCtl(t, n, createTopic(stormTopic, stormRanges)...)
	mustCtl(t, n, createTopic(compacted, 1, "cleanup.policy=compact", "segment.bytes=1048576")...)
	mustCtl(t, n, createTopic(tiered, tieredRanges, "remote.storage.enable=true", "segment.bytes=1048576",
		"local.retention.bytes=1048576")...)
	var options []apps.Options
	for _, o := range applications {
		mustCtl(t, n, createTopic(o.Topic, appRanges)...)
		o.Rate = rate
		options = append(options, o)
	}
	to := s.servers(shop)
	c := &clients{site: s, t: t, apps: apps.StartAll(t, to, options...), ledgers: map[string]*harness.Ledger{
		compacted: harness.StartLedger(t, to.Seeds, compacted, harness.LedgerOptions{Plain: true, Ranges: 1, Size: 1024,
			InFlight: 10_000, PerSecond: rate, Client: append(s.login(shop), harness.Keyed())}),
		tiered: harness.StartLedger(t, to.Seeds, tiered, harness.LedgerOptions{Plain: true, Ranges: tieredRanges,
			Size: 2048, InFlight: 10_000, PerSecond: rate, Client: s.login(shop)}),
	}}
	// By default, a group begins at the end of each range. This pause lets it find all of those, and commit.
	time.Sleep(10 * time.Second)
	c.began, c.judged = time.Now(), time.Now()
	return c
}

// stopAndVerify compares each topic with what was acknowledged during the day.
func (c *clients) stopAndVerify() {
	for _, a := range c.apps {
		c.checkRepeats(a, a.Stop(c.began))
	}
	for _, a := range c.apps {
		if _, flaws := a.Stored(nil); flaws.Lost+flaws.Phantoms > 0 || a.Idempotent() && flaws != (apps.Flaws{}) {
			c.t.Errorf("%s has the flaws %+v", a.Topic, flaws)
		}
	}
	if err := errors.Join(c.verifyCompacted(), c.verifyTiered()); err != nil {
		c.t.Error(err)
	}
}

// checkRepeats allows a few repeated deliveries where they are expected: in a queue, after a rebalance, and from a
// producer without idempotence. Many would mean that a group has lost its position.
func (c *clients) checkRepeats(a *apps.App, day apps.Report) {
	allowed := 0
	if a.Queue || day.Rebalances > 0 || !a.Idempotent() {
		allowed = int(time.Since(c.began).Seconds()) * rate / 20
	}
	if day.Repeated > allowed {
		c.t.Errorf("%s got %d records again, want at most %d", a.Topic, day.Repeated, allowed)
	}
}

// verifyCompacted also expects that compaction has kept up.
func (c *clients) verifyCompacted() error {
	acks := c.ledgers[compacted].Stop(patience)
	read, err := c.c.ReadCompacted(compacted)
	if err != nil {
		return err
	}
	c.t.Logf("%s has %d of %d records", compacted, len(read), len(acks))
	if len(read) > len(acks)/2 {
		return fmt.Errorf("%s has kept more than half of its records", compacted)
	}
	return harness.CheckLatest(acks, read)
}

// verifyTiered reads the topic from its beginning, which must have left the disks.
func (c *clients) verifyTiered() error {
	acks := c.ledgers[tiered].Stop(patience)
	ends := map[int32]int64{}
	for _, l := range c.c.WaitCaughtUp(tiered, patience) {
		var segments []adminapi.Segment
		path := fmt.Sprintf("/v1/segments/%s/%d?node=%s", tiered, l.Range, l.Holder)
		if err := c.members[0].Get(path, &segments); err != nil {
			return err
		}
		if len(segments) == 0 || segments[0].State != adminapi.SegmentTiered {
			return fmt.Errorf("the first segment of %s/%d is not tiered: %+v", tiered, l.Range, segments)
		}
		ends[l.Range] = l.HighWatermark
	}
	read := harness.ReadAll(c.t, c.servers(shop).Seeds, tiered, ends, c.login(shop)...)
	c.t.Logf("%s has %d of %d records", tiered, len(read), len(acks))
	return harness.Joined(audit.CheckLedger(tiered, acks, read, nil))
}
