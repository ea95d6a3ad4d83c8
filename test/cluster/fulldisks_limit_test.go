//go:build cluster

package cluster

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// filledDisks has the topic "bulk", with one range whose open segment has most of the records, on full disks.
type filledDisks struct {
	*harness.Cluster
	t     *testing.T
	disks []*harness.Disk
}

const diskReserve = 32 << 20

// fillDisks writes about so many bytes, and then fills the disks of the first nodes until they are below their reserve.
func fillDisks(t *testing.T, nodes, full, bytes int, flags []string, settings ...string) filledDisks {
	var disks []*harness.Disk
	for range nodes {
		disks = append(disks, harness.NewMemoryDisk(t, 200<<20))
	}
	c := filledDisks{t: t, disks: disks, Cluster: harness.Start(t, harness.Options{
		Nodes: nodes, Flags: append([]string{"--disk-reserve", fmt.Sprint(diskReserve)}, flags...),
		Dir: func(i int) string { return filepath.Join(disks[i].Dir, "data") },
	})}
	var config []string
	for _, setting := range settings {
		config = append(config, "--config", setting)
	}
	createTopic(t, c.Cluster, "bulk", 1, nodes, config...)
	produce := c.Nodes[0].CtlCommand("topic", "produce", "bulk", "--compression", "none")
	produce.Stdin = strings.NewReader(strings.Repeat(strings.Repeat("x", 9999)+"\n", bytes/10_000))
	if out, err := produce.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.WaitInSync("bulk", time.Minute)
	for i, disk := range disks[:full] {
		leave := diskReserve - int64(bytes)/10
		free := disk.Fill(leave)
		saysSoon(t, c.Nodes[0], "node list", fmt.Sprintf(`n%d \d+ active [^n]*(?:non)?[^n]* full`, i+1))
		c.Nodes[i].Pause() // it may have created a file of its journal before it noticed
		free()
		disk.Fill(leave)
		c.Nodes[i].Resume()
	}
	return c
}

// alter returns all that topic alter prints.
func (c filledDisks) alter(flags ...string) string {
	c.t.Helper()
	out, errOut, code := c.Nodes[0].Ctl(append([]string{"topic", "alter", "bulk", "--yes", "--config"}, flags...)...)
	if c.t.Logf("topic alter %v:\n%s%s", flags, out, errOut); code != 0 {
		c.t.Fatalf("exit code %d", code)
	}
	return out + errOut
}

// waitForSpace waits until the segments have left the disks, and no disk is full.
func (c filledDisks) waitForSpace() {
	c.t.Helper()
	c.Eventually(90*time.Second, "free space", func() error {
		out, errOut, code := c.Nodes[0].Ctl("node", "list", "-o", "json")
		if code != 0 || strings.Count(out, `"disk_state": "ok"`) != len(c.Nodes) {
			return fmt.Errorf("%s%s", out, errOut)
		}
		return nil
	})
	saysSoon(c.t, c.Nodes[0], "status", "No problems")
}

var namedLimit = regexp.MustCompile(`only entire segments go: ((?:local\.)?retention\.bytes=\d+) `)

// An operator tries a limit that frees nothing. vtopctl says so, and the limit that it names ends the outage.
func TestDisk_TheNamedLimitFreesSpace(t *testing.T) {
	for _, row := range []struct {
		name        string
		nodes, full int
		settings    []string
		try, want   string
	}{
		{"the segment is below twice the limit", 1, 1, nil, "retention.bytes=4MB", "retention.bytes=3000000"},
		{"two of three disks are full", 3, 2, nil, "retention.bytes=4MB", "retention.bytes=3000000"},
		{"the age counts from the seal", 1, 1, nil, "retention.ms=2h", "retention.bytes=3000000"},
		{"large batches are allowed", 1, 1, []string{"max.message.bytes=8MiB"}, "retention.bytes=1MB", "retention.bytes=0"},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := fillDisks(t, row.nodes, row.full, 6_000_000, []string{"--store", t.TempDir()}, row.settings...)
			for _, flags := range [][]string{{row.try, "--dry-run"}, {row.try}, {row.try}} {
				out := c.alter(flags...)
				if m := namedLimit.FindStringSubmatch(out); m == nil || m[1] != row.want ||
					!strings.Contains(out, "frees none") || strings.Contains(out, "permanently deletes") {
					t.Fatalf("want no deletion, and the advice %s", row.want)
				}
			}
			if out := c.alter(row.want); !strings.Contains(out, "permanently deletes 600 records") ||
				namedLimit.MatchString(out) {
				t.Error("want the deletion of all records, and no advice")
			}
			c.waitForSpace()
		})
	}
}

// A tiered topic gets the advice that loses no records.
func TestDisk_TheNamedLocalLimitFreesSpace(t *testing.T) {
	for segment, seals := range map[string]bool{"2MiB": false, "1GiB": true} {
		t.Run("segments of "+segment, func(t *testing.T) {
			c := fillDisks(t, 1, 1, 6_000_000, []string{"--store", t.TempDir()}, "remote.storage.enable=true",
				"segment.bytes="+segment)
			out := c.alter("local.retention.bytes=5MB")
			m := namedLimit.FindStringSubmatch(out)
			if m == nil || !strings.HasPrefix(m[1], "local.") || strings.Contains(out, "vtopctl seal") != seals {
				t.Fatalf("want a local limit, and a seal only if it is needed (%t)", seals)
			}
			if c.alter(m[1]); seals {
				c.MustCtl("seal", "bulk/0")
			}
			c.MustCtl("backup", "now")
			c.waitForSpace()
			if got := strings.Count(c.MustCtl("topic", "consume", "bulk", "-o", "raw"), "\n"); got != 600 {
				t.Errorf("read %d of 600 records", got)
			}
		})
	}
}

// Producers fill the disks, so the leader may have records that its full followers lack.
func TestDisk_TheNamedLimitFreesSpaceUnderLoad(t *testing.T) {
	c := fillDisks(t, 3, 0, 10_000, nil)
	for _, disk := range c.disks {
		disk.Fill(diskReserve + 12<<20)
	}
	bulk := harness.StartLedger(t, c.Bootstrap(), "bulk",
		harness.LedgerOptions{Ranges: 1, Size: 64 << 10, InFlight: 32, PerSecond: 200})
	saysSoon(t, c.Nodes[0], "topic alter bulk --config retention.bytes=100MB --dry-run", "frees none")
	m := namedLimit.FindStringSubmatch(c.alter("retention.bytes=100MB"))
	if m == nil {
		t.Fatal("want a limit")
	}
	c.alter(m[1])
	bulk.WaitMore(100, 90*time.Second)
	bulk.Stop(90 * time.Second)
}

// No limit by size closes a segment below 1 MiB.
func TestDisk_TheNamedTrimFreesSpace(t *testing.T) {
	c := fillDisks(t, 1, 1, 900_000, nil)
	if !strings.Contains(c.alter("retention.bytes=0"), "vtopctl topic trim bulk --before end") {
		t.Fatal("want the advice to trim")
	}
	c.MustCtl("topic", "trim", "bulk", "--before", "end")
	c.waitForSpace()
}
