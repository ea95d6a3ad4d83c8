//go:build cluster

package bench

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/vtoptest"
)

// startCost is what a test pays until an empty cluster has acknowledged its first record.
type startCost struct{ seconds, mebibytes []float64 }

// BenchmarkStartInATest compares vtoptest with Apache Kafka, in alternating rounds. Kafka has the flags with which a
// JVM starts fastest, and the time to format its disks does not count. The memory of vtoptest is that of this entire
// process, with the client.
func BenchmarkStartInATest(b *testing.B) {
	const rounds = 5
	for _, nodes := range []int{1, 3} {
		var ours, theirs startCost
		for range rounds {
			b.Run(fmt.Sprint("vtoptest/", nodes), func(b *testing.B) {
				debug.FreeOSMemory()
				began := time.Now()
				ours.add(b, began, vtoptest.Start(b, vtoptest.Config{Nodes: nodes}).Brokers(), os.Getpid())
			})
			b.Run(fmt.Sprint("kafka/", nodes), func(b *testing.B) {
				kafka := external.StartApache(b, nodes)
				theirs.add(b, startOf(b, kafka.PIDs()[nodes-1]), kafka.Seeds(), kafka.PIDs()...)
			})
		}
		if len(ours.seconds) > 0 && len(theirs.seconds) > 0 {
			fmt.Printf("%d nodes: vtoptest %s; Kafka %s; ratio of the times %.3f\n", nodes, ours, theirs,
				measure.Median(ours.seconds)/measure.Median(theirs.seconds))
		}
	}
}

// add writes a record to a new topic that has a replica on each node.
func (c *startCost) add(b *testing.B, began time.Time, seeds []string, pids ...int) {
	client, err := kgo.NewClient(harness.ClientOptions(seeds)...)
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, int16(len(seeds)), nil, "first"); err != nil {
		b.Fatal(err)
	}
	if err := harness.Within(time.Minute, func() error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: "first"}).FirstErr()
	}); err != nil {
		b.Fatal(err)
	}
	c.seconds = append(c.seconds, time.Since(began).Seconds())
	resident := 0
	for _, pid := range pids {
		resident += statOf(b, pid).ResidentMemory()
	}
	c.mebibytes = append(c.mebibytes, float64(resident)/(1<<20))
}

func (c startCost) String() string {
	return fmt.Sprintf("%.2f s %.2f and %.0f MiB", measure.Median(c.seconds), c.seconds, measure.Median(c.mebibytes))
}

// startOf returns when a process began.
func startOf(b *testing.B, pid int) time.Time {
	const tick = 10 * time.Millisecond // the unit of /proc
	var sinceBoot unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &sinceBoot); err != nil {
		b.Fatal(err)
	}
	return time.Now().Add(time.Duration(statOf(b, pid).Starttime)*tick - time.Duration(sinceBoot.Nano()))
}

func statOf(b *testing.B, pid int) procfs.ProcStat {
	process, err := procfs.NewProc(pid)
	if err != nil {
		b.Fatal(err)
	}
	stat, err := process.Stat()
	if err != nil {
		b.Fatal(err)
	}
	return stat
}
