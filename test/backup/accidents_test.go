//go:build cluster

package backup

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var shortLives = []string{"--backup-interval", "1s", "--backup-keep", "2s"}

// The sender of each kind of request is killed while the store has not answered, and the request arrives after that
// (O1). TestStoreSteps_SurviveEveryFault in test/sim has more faults for each step.
func TestAccident_ALeaderDiesAtEachStep(t *testing.T) {
	s3 := faultys3.Start(t)
	s := openStore(t, s3.HealthyURL, 0)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, s3.URL, shortLives...)})
	createTopic(c, "orders", 1, "segment.ms=2500")
	ledger := harness.StartLedger(t, c.Bootstrap(), "orders", harness.LedgerOptions{Ranges: 1, Size: 100, InFlight: 10,
		PerSecond: 100})
	ofRange := []string{"PUT .*/segments/.*-[0-9a-f]{16}$", "PUT .*-slice"}
	for i, step := range append(ofRange, "GET .*/segments/$", "PUT .*/points/", "GET .*/points/.", "GET .*/points/$",
		"DELETE .*/points/", "DELETE .*/segments/") {
		c.WaitInSync("orders", limit)
		arrived, release := hold(t, s3, step)
		arrived()
		s3.Inject(faultys3.None)
		victim := c.RaftLeader()
		if i < len(ofRange) {
			victim, _ = c.Holder("orders", 0)
		}
		victim.Kill()
		awaitPoint(c)
		release()
		victim.Start()
		victim.WaitReady()
	}
	acks := ledger.Stop(limit)
	awaitPoint(c)
	s.awaitClean()
	s3.Inject(denied) // so that the last point stays
	stored := 0
	s.committed(s.lastPoint(), "orders", func(batch.Record) { stored++ })
	if read := c.VerifyLedger("orders", acks); stored != len(read) {
		t.Errorf("the last point has %d of %d records", stored, len(read))
	}
}

// The copy deletes the topic, and both would let all old points expire (O5).
func TestAccident_ACopiedClusterDeletesNothing(t *testing.T) {
	s3 := faultys3.Start(t)
	s, opt := openStore(t, s3.HealthyURL, 0), harness.Options{Nodes: 1, Flags: storeFlags(t, s3.URL)}
	c, twin := harness.Start(t, opt), harness.New(t, opt)
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	ctl(c, 0, "backup", "now")
	c.Nodes[0].Stop(limit)
	c.Nodes[0].Move() // a copy that reaches its original refuses to start
	must(0, os.CopyFS(twin.Nodes[0].Dir, os.DirFS(c.Nodes[0].Dir)))
	s3.Inject(faultys3.On("DELETE ", func(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
		t.Errorf("%s is deleted", r.URL.Path)
	}))
	for _, each := range []*harness.Cluster{c, twin} {
		each.Nodes[0].Extra = []string{"--backup-interval", "2s", "--backup-keep", "2s"}
		each.Nodes[0].Start()
	}
	twin.WaitReady()
	ctl(twin, 0, "topic", "delete", "orders")
	contains(t, ctl(twin, 3, "backup", "purge", "orders"), "copy of this cluster")
	for _, each := range []*harness.Cluster{c, twin} {
		awaitBackups(each, "several sweeps were due", func(b adminapi.Backups) bool { return len(b.Points) > 7 })
		contains(t, ctl(each, 0, "status"), "expired backups are not deleted", "vtopctl store claim")
	}
	contains(t, ctl(twin, 3, "backup", "purge", "orders"), "Stop any copy")
	twin.Nodes[0].Kill()
	s3.Inject(faultys3.None)
	ctl(c, 0, "store", "claim")
	s.awaitKeys("/points/", 1)
	s.awaitClean()
	s3.Inject(denied)
	s.wantValues("orders", "a")
}

// Uploads that never end must leave the connections for a failover, and must not delay a stop (O7, O8).
func TestAccident_TheStoreHangs(t *testing.T) {
	s3 := faultys3.Start(t)
	s3.Inject(faultys3.On("PUT .*/segments/", faultys3.Hang))
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, s3.URL, shortLives...)})
	createTopic(c, "orders", 60)
	c.WaitInSync("orders", limit)
	ledger := harness.StartLedger(t, c.Bootstrap(), "orders", harness.LedgerOptions{Ranges: 60, Size: 100, InFlight: 100,
		PerSecond: 300})
	c.Eventually(limit, "the status names the store", func() error {
		text := ctl(c, 0, "status")
		return unless(strings.Contains(text, "store s3://backups") && strings.Contains(text, "too slow"), text)
	})
	follower, _ := c.PlaceHolder("orders", false)
	follower.Kill()
	ledger.WaitMore(600, limit)
	follower.Start()
	c.WaitInSync("orders", limit)
	if code := c.RaftLeader().Stop(limit); code != 0 {
		t.Errorf("the Raft leader stopped with code %d", code)
	}
	c.VerifyReadable("orders", ledger.Stop(limit))
}

func TestAccident_ARangeWithoutALeaderMakesAPartialPoint(t *testing.T) {
	dir := t.TempDir()
	s, c := openStore(t, dir, 0), harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--store", dir}})
	ctl(c, 0, "topic", "create", "single", "--replicas", "1")
	createTopic(c, "orders", 1)
	produce(c, "single", "old")
	ctl(c, 0, "backup", "now")
	produce(c, "single", "new")
	holder, _ := c.Holder("single", 0)
	holder.Kill()
	produce(c, "orders", "a")
	c.WaitReady()
	contains(t, ctl(c, 1, "backup", "now"), "-partial", "such as single/0")
	contains(t, ctl(c, 0, "backup", "verify", "--last"), "is partial", "the last complete one is", "checked 2 points")
	s.wantValues("single", "old")
	s.wantValues("orders", "a")
	holder.Start()
	awaitPoint(c)
	s.wantValues("single", "old new")
}
