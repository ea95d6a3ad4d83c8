//go:build cluster

package bench

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

// BenchmarkCostAnswers measures vtopctl status and Metadata with 10,000 ranges, or VTOP_RANGES. The reference is the
// same cluster while it is empty.
func BenchmarkCostAnswers(b *testing.B) {
	for range b.N {
		startLarge(b, 10_000)
	}
}

// BenchmarkCostLargeCluster does the same with 50,000 ranges, or VTOP_RANGES. It then kills a node, starts it again,
// and restarts all nodes. Each of the three nodes has a replica of every range. The ranges have no records.
func BenchmarkCostLargeCluster(b *testing.B) {
	for range b.N {
		c := startLarge(b, 50_000)
		victim := c.Nodes[(c.RaftLeader().Index+1)%len(c.Nodes)]
		c.step("kill -9 of one node", victim.Kill)
		c.step("start of that node", victim.Start)
		began := time.Now()
		for _, n := range c.Nodes {
			n.Signal(syscall.SIGTERM)
		}
		for _, n := range c.Nodes {
			code := n.WaitEnd(time.Minute)
			fmt.Printf("SIGTERM to all nodes: %s exited with %d within %s\n", n.Name, code, ms(time.Since(began)))
		}
		c.step("start of all nodes", func() {
			for _, n := range c.Nodes {
				n.Start()
			}
		})
	}
}

type largeCluster struct {
	*harness.Cluster
	ranges int
}

// startLarge creates topics of 1,000 ranges, and measures the answers before and afterwards.
func startLarge(b *testing.B, usual int) *largeCluster {
	count := countFrom(b, "VTOP_RANGES", usual, 1)
	c := &largeCluster{Cluster: harness.Start(b, harness.Options{Nodes: 3})}
	c.step("\nempty cluster", func() {})
	empty, _ := c.metadata(func() {})
	c.step(fmt.Sprintf("create %d ranges", count), func() {
		for c.ranges < count {
			n := min(1000, count-c.ranges)
			c.change("topic", "create", fmt.Sprint("t", c.ranges), "--ranges", strconv.Itoa(n), "--replicas", "3")
			c.ranges += n
		}
	})
	fmt.Printf("  Metadata of the empty cluster: %s\n", empty)
	turn := 0
	for _, before := range []struct {
		name   string
		change func()
	}{
		{"no change", func() {}},
		{"a change that moves no lease", func() { c.change("topic", "alter", "t0", "--config", "retention.ms=-1") }},
		{"a lease has moved", func() { turn++; c.change("lease", "transfer", "t0/0", "--to", c.Nodes[turn%3].Name) }},
	} {
		took, size := c.metadata(before.change)
		fmt.Printf("  Metadata of %d bytes after %s: %s, %s a range (aim 500ns)\n", size, before.name, took,
			took/time.Duration(count))
	}
	return c
}

// change repeats a command of vtopctl until it has taken effect.
func (c *largeCluster) change(args ...string) {
	c.Eventually(time.Minute, strings.Join(args, " "), func() error {
		if _, errOut, code := c.Nodes[0].Ctl(args...); code != 0 && !strings.Contains(errOut, "exists") {
			return fmt.Errorf("exit %d: %s", code, errOut)
		}
		return nil
	})
}

// step prints how long after the start of an action all replicas of the running nodes are working, and what the status
// says meanwhile and afterwards. It reads the metrics, so that it does not depend on the status.
func (c *largeCluster) step(name string, action func()) {
	fmt.Println(name)
	began, late := time.Now(), c.lateGrants()
	action()
	asked := began
	c.Eventually(5*time.Minute, name, func() error {
		if c.replicas("following") >= c.ranges*(len(c.Running())-1) {
			return nil
		}
		if time.Since(asked) > 5*time.Second+time.Since(began)/5 {
			fmt.Printf("  after %s:", ms(time.Since(began)))
			c.status(c.Running()[0])
			asked = time.Now()
		}
		time.Sleep(time.Since(began) / 20)
		return errors.New("some replicas do not follow a leader")
	})
	fmt.Printf("  all replicas work after %s; %d leases moved because a holder was late; resident MB:",
		ms(time.Since(began)), c.lateGrants()-late)
	for _, n := range c.Running() {
		fmt.Print(" ", n.RSS()/1e6)
	}
	fmt.Println()
	for _, n := range c.Running() {
		c.status(n)
	}
}

func (c *largeCluster) status(n *harness.Node) {
	began := time.Now()
	out, errOut, _ := n.Ctl("status")
	summary, _, _ := strings.Cut(out+errOut, "\n")
	fmt.Printf("  status on %s in %s: %s\n", n.Name, ms(time.Since(began)), summary)
}

func (c *largeCluster) lateGrants() (sum int) {
	for _, n := range c.Nodes {
		sum += strings.Count(n.Log(), "did not start epoch")
	}
	return sum
}

func (c *largeCluster) replicas(role string) (sum int) {
	for _, n := range c.Running() {
		v, _ := n.Metric(fmt.Sprintf("vtop_ranges{role=%q}", role)) // a node that is not ready counts as 0
		sum += int(v)
	}
	return sum
}

// metadata returns the median time to receive the Metadata of all topics, without decoding it.
func (c *largeCluster) metadata(before func()) (median time.Duration, size int32) {
	raw := harness.DialRaw(c.T, c.Nodes[0].Kafka)
	var times []time.Duration
	for range 21 {
		before()
		began := time.Now()
		err := cmp.Or(raw.Send(&kmsg.MetadataRequest{Version: 12}), binary.Read(raw.Conn, binary.BigEndian, &size))
		if err == nil {
			_, err = io.CopyN(io.Discard, raw.Conn, int64(size))
		}
		if err != nil {
			c.T.Fatal(err)
		}
		times = append(times, time.Since(began))
	}
	median, _ = measure.Quantiles(times)
	return median.Round(time.Microsecond), size
}
