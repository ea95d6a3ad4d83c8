//go:build cluster

package clients

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// A worker always releases 100 of 1,000 jobs, and 30 new ones are written during their deliveries.
const (
	backlogJobs, failingJobs, newJobs = 1000, 100, 30
	// firstOfBacklog is above the ids that firstJob writes.
	firstOfBacklog, defaultDeliveries = 90_000, 5
)

// failingPatterns have the distance between two failing jobs. The worker singles out only those that are scattered.
var failingPatterns = []struct {
	name string
	step int
}{{"scattered", 10}, {"adjacent", 1}}

// The worker takes so long that the new jobs would come last if they waited for the failing ones.
func TestQueue_FailingJobsDoNotHoldBackNewOnes(t *testing.T) {
	eachShareClient(t, vtop{harness.Start(t, harness.Options{Nodes: 3})}, func(x *cell) error {
		arrived, givenUp, err := failJobs(x, 1, 100)
		if err == nil && arrived > givenUp/2 {
			return fmt.Errorf("the new jobs arrived after %s, near the last delivery after %s", arrived, givenUp)
		}
		return err
	})
}

// Prints how long failing jobs hold back new ones, on vtop and on Kafka.
func TestApache_FailingJobs(t *testing.T) {
	for _, server := range []struct {
		name  string
		start func(*testing.T) target
	}{
		{"vtop", func(t *testing.T) target { return vtop{harness.Start(t, harness.Options{Nodes: 3})} }},
		{"Kafka", func(t *testing.T) target { return &apache{external.StartApache(t, 3)} }},
	} {
		t.Run(server.name, func(t *testing.T) {
			cluster := server.start(t)
			for _, pattern := range failingPatterns {
				t.Run(pattern.name, func(t *testing.T) {
					eachShareClient(t, cluster, func(x *cell) error {
						x.topic += "-" + pattern.name
						_, _, err := failJobs(x, pattern.step, 0)
						return err
					})
				})
			}
		})
	}
}

// failJobs writes the new jobs when the first failing one is in its last delivery. It returns how much later they had
// all arrived, and when the last delivery came.
func failJobs(x *cell, step, pollMillis int) (arrived, givenUp time.Duration, _ error) {
	const firstNew = firstOfBacklog + backlogJobs
	failing := idsFrom(firstOfBacklog, firstOfBacklog+failingJobs*step, step)
	if err := x.makeTopic(spreadRanges); err != nil {
		return 0, 0, err
	}
	member, next, err := x.firstJob(command{Releases: failing, PollMillis: pollMillis}, 0)
	if err == nil {
		err = x.awaitEveryRange(member, next)
	}
	if err := errors.Join(err, x.write(spreadRanges, firstOfBacklog, backlogJobs, kgo.NoCompression())); err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := member.p.until(2*stepTimeout, "a last delivery", func() (bool, error) {
		return mostDeliveries(member.records) >= defaultDeliveries, member.failedLocked()
	}); err != nil {
		return 0, 0, err
	}
	written := time.Now()
	if err := x.write(spreadRanges, firstNew, newJobs, kgo.NoCompression()); err != nil {
		return 0, 0, err
	}
	allNew, err := awaitJobs(member, firstOfBacklog, firstNew+newJobs, 1)
	allFailed, lastErr := awaitEach(member, defaultDeliveries, failing)
	if err := errors.Join(err, lastErr, member.finish(stepTimeout), member.p.quit()); err != nil {
		return 0, 0, err
	}
	x.t.Logf("the new jobs took %s, and the failing ones %s", allNew.Sub(written).Round(time.Millisecond),
		allFailed.Sub(began).Round(time.Millisecond))
	if most := mostDeliveries(member.got()); most != defaultDeliveries {
		return 0, 0, fmt.Errorf("a job was delivered %d times, want %d", most, defaultDeliveries)
	}
	return allNew.Sub(written), allFailed.Sub(written), nil
}

// awaitEveryRange writes records from an id on until the member has had one from each range. Kafka begins each range
// only with its own first fetch.
func (x *cell) awaitEveryRange(member *operation, id int) error {
	return eventually(stepTimeout, "a job from each range", func() error {
		got := member.got()
		for index := range int32(spreadRanges) {
			if !slices.ContainsFunc(got, func(r record) bool { return r.r == index }) {
				id += spreadRanges
				return errors.Join(x.write(spreadRanges, id-spreadRanges, spreadRanges, kgo.NoCompression()),
					fmt.Errorf("none came from range %d", index))
			}
		}
		return nil
	})
}

func mostDeliveries(got []record) (most int) {
	counts := map[string]int{}
	for _, r := range got {
		counts[r.value]++
		most = max(most, counts[r.value])
	}
	return most
}
