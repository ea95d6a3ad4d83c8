//go:build cluster

package clients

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

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

// Each consumer goes to the end of the log if it loses its position, as most do by default. It must still get every
// record that is written after a loss, and none twice.
func TestGaps_NoConsumerSkipsARecord(t *testing.T) {
	run := func(c *client, kind string) {
		t.Run(kind+"/"+c.name, func(t *testing.T) {
			if err := c.prepared(); err != nil {
				t.Skipf("did not run: %v", err)
			}
			cluster := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--store", t.TempDir()}})
			x := &cell{t: t, target: vtop{cluster}, client: c, topic: "orders"}
			l := &losses{cell: x, cluster: cluster, kind: kind}
			if err := x.try(feature{run: l.play}); errors.As(err, new(unsupported)) {
				t.Skipf("not supported by the library: %v", err)
			} else if err != nil {
				t.Fatal(err)
			}
		})
	}
	for _, c := range allClients() {
		run(c, classic)
		if slices.Contains([]string{"Java client", "confluent-kafka", "franz-go"}, c.name) {
			run(c, consumerNew)
		}
	}
	for _, c := range shareClients() {
		run(c, "share")
	}
}

// losses takes one group with one range through each kind of loss.
type losses struct {
	*cell
	cluster *harness.Cluster
	kind    string
	member  *operation
	// written is the id of the next record, and first that of the first one which the member must get.
	written, first int
}

func (l *losses) play(*cell) error {
	l.cluster.MustCtl("topic", "create", l.topic, "--ranges", "1", "--replicas", "1")
	l.cluster.MustCtl("group", "alter", l.topic, "--config", "share.auto.offset.reset=earliest")
	l.add(100)
	l.add(100)
	if err := l.join(false); err != nil {
		return err
	}
	l.cluster.MustCtl("group", "alter", l.topic, "--config", "share.auto.offset.reset=latest")
	l.leave()

	l.loseLastBatches(100)
	l.add(150)
	l.must("a stopped group after range recover", l.join(true))

	l.add(50)
	l.must("before the second loss", l.await())
	l.loseLastBatches(50)
	time.Sleep(3 * time.Second) // the member meets a log that ends with a gap
	l.add(50)
	err := l.await()
	if err != nil && l.client.name == "franz-go" && strings.Contains(err.Error(), "lost records") {
		l.member.p.kill() // ErrDataLoss ends the program, as every error does
		l.first = l.written - 50
		err = l.join(true)
	}
	l.must("a running member after range recover", err)
	l.leave()

	l.add(60)
	l.cluster.MustCtl("backup", "now")
	l.cluster.MustCtl("topic", "delete", l.topic, "--yes")
	l.cluster.MustCtl("restore", "--topic", l.topic)
	l.add(10)
	l.must("after a restore", l.join(true))
	l.leave()

	l.add(5)
	l.recoverAfter(os.RemoveAll, "--empty")
	l.first = l.written
	l.add(10)
	l.must("after range recover --empty", l.join(true))
	l.leave()
	return nil
}

func (l *losses) must(what string, err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%s: %v", what, err)
	}
}

func (l *losses) add(n int) {
	l.t.Helper()
	l.must("write", l.write(1, l.written, n, kgo.NoCompression()))
	l.written += n
}

// join starts a member, and waits until it has all records.
func (l *losses) join(resetToEnd bool) error {
	p, err := l.program()
	if err != nil {
		return err
	}
	cmd := command{Op: "group", Topic: l.topic, Group: l.topic, Protocol: l.kind, ResetToEnd: resetToEnd}
	if l.kind == "share" {
		cmd = command{Op: "share", Topic: l.topic, Group: l.topic}
	}
	if l.member, err = p.send(cmd); err != nil {
		return err
	}
	return l.await()
}

// await waits until the member has had exactly the records from first on, and the group has no lag.
func (l *losses) await() error {
	return eventually(stepTimeout, "the member has all records", func() error {
		var got []int
		for _, r := range l.member.got() {
			id, _ := valueID(r.value)
			got = append(got, id)
		}
		if err := l.member.failed(); err != nil {
			return stopPolling{err}
		}
		if want := idsFrom(l.first, l.written, 1); !slices.Equal(got, want) {
			return fmt.Errorf("got %v, want %d to %d (warnings: %s)", got, l.first, l.written-1, l.member.warnings())
		}
		var group struct{ Lag int64 }
		if l.cluster.Nodes[0].CtlJSON(&group, "group", "describe", l.topic); group.Lag != 0 {
			return fmt.Errorf("the lag is %d", group.Lag)
		}
		return nil
	})
}

func (l *losses) leave() {
	l.t.Helper()
	l.must("stop the member", errors.Join(l.member.finish(stepTimeout), l.member.p.quit()))
	l.first = l.written
}

// loseLastBatches cuts the last records off the only replica, and recovers the range from the rest.
func (l *losses) loseLastBatches(records int32) {
	l.t.Helper()
	l.recoverAfter(func(dir string) error {
		files, err := filepath.Glob(filepath.Join(dir, "*.log"))
		if err != nil {
			return err
		}
		last := files[len(files)-1]
		data, err := os.ReadFile(last)
		var batches []batch.Batch
		size := harness.ValidLength(data)
		for b := range batch.All(data[:size]) {
			batches = append(batches, b)
		}
		for i := len(batches) - 1; records > 0; i-- {
			records, size = records-batches[i].Count(), size-len(batches[i])
		}
		return errors.Join(err, os.Truncate(last, int64(size)))
	})
}

// recoverAfter damages the directory of the replica while its node is stopped, and runs range recover.
func (l *losses) recoverAfter(damage func(dir string) error, flags ...string) {
	l.t.Helper()
	n, _ := l.cluster.Holder(l.topic, 0)
	name, dir := l.topic+"/0", l.cluster.RangeDir(l.topic, 0, n)
	n.Stop(time.Minute)
	l.must("damage the replica", damage(dir))
	n.Start()
	n.WaitReady()
	l.must("recover", eventually(stepTimeout, "range recover", func() error {
		args := []string{"range", "recover", name, "--from", n.Name, "--accept-data-loss", "--confirm", name}
		if _, said, code := n.Ctl(append(args, flags...)...); code != 0 {
			return fmt.Errorf("exit %d: %s", code, said)
		}
		return nil
	}))
}
