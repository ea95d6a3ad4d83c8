//go:build cluster

package cluster

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/storm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Clients create and delete topics faster than the disks can follow. A failover does not wait for their directories,
// and the backlog of the disks stays small.
func TestOverload_StormOfTopics(t *testing.T) {
	const limit = 2 * time.Minute
	c := harness.Start(t, harness.Options{Nodes: 3})
	c.MustCtl("topic", "create", "quiet", "--ranges", "3")
	ledger := harness.StartLedger(t, c.Bootstrap(), "quiet", harness.LedgerOptions{Ranges: 3, Size: 100, InFlight: 10,
		PerSecond: 100})
	s := storm.Start(t, storm.Config{Seeds: c.Bootstrap(), Way: storm.Topics, Name: "ci", Clients: 200, Ranges: 20})
	time.Sleep(20 * time.Second)
	victim, _ := c.Holder("quiet", 0)
	victim.Kill()
	killed := time.Now()
	ledger.WaitMore(50, limit)
	t.Logf("50 more records %s after the kill; %d topics, %d refusals, other errors: %v", time.Since(killed), s.Passed(),
		s.Refused(), s.Failures())
	s.Stop()
	dirs, _ := filepath.Glob(filepath.Join(c.Running()[0].Dir, "store", layout.RangesDir, "*"))
	if len(dirs) > 3000 {
		t.Errorf("%d directories of ranges exist or wait for their removal", len(dirs))
	}
	victim.Start()
	c.VerifyLedger("quiet", ledger.Stop(limit))
}

// More groups commit than the Raft group can serve. All are served in turn, the others go on, the status names the
// cause, and nothing remains afterwards.
func TestOverload_StormOfCommits(t *testing.T) {
	const groups, ranges, limit = 2000, 300, 3 * time.Minute
	c := harness.Start(t, harness.Options{Nodes: 3})
	c.MustCtl("topic", "create", "busy", "--ranges", fmt.Sprint(ranges))
	c.MustCtl("topic", "create", "quiet", "--ranges", "3")
	ledger := harness.StartLedger(t, c.Bootstrap(), "quiet", harness.LedgerOptions{Ranges: 3, Size: 100, InFlight: 10,
		PerSecond: 100})
	commit := storm.Neighbour(t, c.Bootstrap(), "quiet")
	s := storm.Start(t, storm.Config{Seeds: c.Bootstrap(), Way: storm.Commits, Name: "nightly-sync", Clients: groups,
		Topic: "busy", Ranges: ranges})
	c.Eventually(limit, "the status to name the storm", func() error {
		status, err := c.Status()
		if err == nil && !slices.ContainsFunc(status.Causes, func(c adminapi.Cause) bool {
			return c.Kind == "metadata_backlog" && strings.Contains(c.Message, `offset commits of "User:ANONYMOUS", with `+
				`the client id "nightly-sync"`)
		}) {
			err = fmt.Errorf("%s: %+v", status.Summary, status.Causes)
		}
		return err
	})
	t.Log(c.MustCtl("status"))
	c.Eventually(limit, "a metric to name the storm", func() error {
		_, err := c.Nodes[0].Metric(`vtop_metadata_backlog_top_share{client_id="nightly-sync",host="127.0.0.1",` +
			`subject="",user="User:ANONYMOUS",way="commits"}`)
		return err
	})
	c.Eventually(limit, "a commit of every group", func() error {
		commit()
		if ledger.WaitMore(10, limit); s.Served() < groups {
			return fmt.Errorf("%d of %d are served, after %d commits and %d refusals", s.Served(), groups, s.Passed(),
				s.Refused())
		}
		return nil
	})
	t.Logf("%d commits, %d refusals, other errors: %v", s.Passed(), s.Refused(), s.Failures())
	s.Stop()
	c.Eventually(10*time.Second, "a status without problems", func() error {
		status, err := c.Status()
		if err == nil && len(status.Problems) > 0 {
			err = fmt.Errorf("%+v", status.Problems)
		}
		return err
	})
	c.VerifyLedger("quiet", ledger.Stop(limit))
}

// Without a Raft majority, requests wait at any load, so their client is not the cause.
func TestOverload_NoClientIsBlamedWithoutAMajority(t *testing.T) {
	const ranges, limit = 300, time.Minute
	c := harness.Start(t, harness.Options{Nodes: 3})
	c.MustCtl("topic", "create", "busy", "--ranges", fmt.Sprint(ranges))
	s := storm.Start(t, storm.Config{Seeds: c.Bootstrap(), Way: storm.Commits, Name: "innocent", Clients: 150,
		Topic: "busy", Ranges: ranges})
	c.Eventually(limit, "a commit of every group", func() error {
		if s.Served() < 150 {
			return fmt.Errorf("%d are served", s.Served())
		}
		return nil
	})
	alone, refused := c.RaftLeader(), s.Refused()
	for _, n := range c.Nodes {
		if n != alone {
			n.Pause()
			defer n.Resume()
		}
	}
	c.Eventually(limit, "a refusal without a Raft leader", func() error {
		if leads, err := alone.Metric("vtop_raft_leader"); err != nil || leads == 1 || s.Refused() == refused {
			return fmt.Errorf("leads: %v, refusals: %d, error: %v", leads, s.Refused()-refused, err)
		}
		return nil
	})
	if _, err := alone.Metric(`vtop_metadata_backlog_top_share{client_id="innocent",host="127.0.0.1",subject="",` +
		`user="User:ANONYMOUS",way="commits"}`); err == nil {
		t.Error("a metric names the client")
	}
	if status, _, _ := alone.Ctl("status", "--all"); strings.Contains(status, "innocent") {
		t.Errorf("the status names the client:\n%s", status)
	}
}
