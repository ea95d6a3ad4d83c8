//go:build cluster

package ecosystem

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/harness"
)

// Streams counts 100 records before a point, and 50 after it. After the restore, the next record must count as 101.
func TestRestore_StreamsCountsOnFromThePoint(t *testing.T) {
	steps := doctest.Steps(t, "docs/backup.md", "Reset the applications")
	for name, c := range map[string]struct {
		onlyInput bool
		steps     []string
		want      string
	}{
		"only the input, without the steps": {onlyInput: true, want: "151"},
		"the cluster":                       {steps: steps[:1], want: "101"},
		"only the input":                    {onlyInput: true, steps: steps, want: "101"},
	} {
		t.Run(name, func(t *testing.T) {
			opt := harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir(), "--backup-interval", "1h"}}
			quick := []setting{noCache, {"commit.interval.ms=200", "The point must have the offsets."}}
			r := newRunOn(t, &row{program: program{settings: quick}}, opt)
			s := startShop(r)
			s.count(100, "100")
			var point struct{ Name string }
			r.cluster.Nodes[0].CtlJSON(&point, "backup", "now")
			s.count(50, "150")
			r.stop("streams", syscall.SIGTERM)

			restore := []string{"restore", "--point", point.Name}
			if c.onlyInput {
				r.cluster.MustCtl("topic", "delete", "words")
				restore = append(restore, "--topic", "words")
			} else {
				r.cluster.Nodes[0].Kill()
				r.cluster = harness.Start(t, opt)
			}
			r.cluster.MustCtl(restore...)
			r.vtop = newClient(r, r.cluster.Bootstrap())
			s.follow(c.steps)
			s.start()
			s.count(1, c.want)
			// Streams sometimes notices by itself that its state is ahead. That must not pass for the effect of the steps.
			if strings.Contains(s.app.Log(), "OffsetOutOfRangeException") {
				t.Error("the application has started with its old state")
			}
		})
	}
}

// count writes one word n times, and waits until the application has committed them with the expected count.
func (s *shop) count(n int, want string) {
	r := s.r
	for range n {
		r.must(r.vtop.producer.ProduceSync(r.t.Context(), record("words", "key", "word")).FirstErr())
	}
	r.eventually("the count "+want, func() error {
		for _, topic := range []string{"words", "shop-counts-repartition"} {
			if err := r.vtop.committedAll("shop", topic); err != nil {
				return err
			}
		}
		counts, err := r.vtop.read("counts")
		if last := counts[max(len(counts)-1, 0):]; err == nil && (len(last) == 0 || string(last[0].Value) != want) {
			return fmt.Errorf("the last count is %v", entries(last))
		}
		return err
	})
}

// follow runs blocks of the manual. Kafka's script only starts the class.
func (s *shop) follow(steps []string) {
	r := s.r
	script := strings.NewReplacer("/var/lib/kafka-streams", r.path("state"), "localhost:9092", r.vtop.bootstrap(),
		"kafka-streams-application-reset.sh", "java -cp '"+r.kafkaJars()+"/*' org.apache.kafka.tools.StreamsResetter",
	).Replace(strings.Join(steps, ""))
	cmd := exec.CommandContext(r.t.Context(), "timeout", "180", "bash", "-ec", script)
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}
