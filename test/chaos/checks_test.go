//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// decide is the timeout of the linearizability check of one range, which normally takes less than a second.
const decide = 10 * time.Minute

// check runs all checks. No fault may be active, and the producers must be paused.
func (w *world) check(checks *[]string) error {
	resume, err := w.load.pause(waitLimit)
	if err != nil {
		return fmt.Errorf("unavailable: %w", err)
	}
	defer resume()
	leases, err := w.healthy()
	if err != nil {
		return err
	}
	errs := []error{w.load.given()}
	for _, topic := range w.topics {
		errs = append(errs, w.checkTopic(topic, leases[topic], checks))
	}
	ends := map[int32]int64{}
	for _, l := range leases[exact] {
		ends[l.Range] = l.HighWatermark
	}
	errs = append(errs, w.checkGroups(ends, checks), w.nothingLeft())
	_, breaches, epochs := w.leases.Outcome()
	*checks = append(*checks, fmt.Sprintf("K6 %d epochs", epochs))
	return errors.Join(append(errs, harness.Joined(breaches))...)
}

// healthy waits until every range is served by three up-to-date voters and no repair is running.
func (w *world) healthy() (map[string][]harness.Lease, error) {
	out := map[string][]harness.Lease{}
	err := harness.Within(waitLimit, func() error {
		jobs, err := w.c.Repairs(false)
		if err != nil || len(jobs) > 0 {
			return fmt.Errorf("running repairs: %+v (%v)", jobs, err)
		}
		for _, topic := range w.topics {
			leases, err := w.c.Leases(topic)
			if err != nil {
				return err
			}
			if err := healthyLeases(leases); err != nil {
				return err
			}
			out[topic] = leases
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("not healthy %s after the last fault: %w", waitLimit, err)
	}
	return out, nil
}

// healthyLeases requires at least three up-to-date voters per range. A repair that replaces no replica adds a fourth.
func healthyLeases(leases []harness.Lease) error {
	if len(leases) == 0 {
		return errors.New("no leases")
	}
	for _, l := range leases {
		if l.State != "serving" || l.HighWatermark != l.LogEnd || l.Floor != l.LogEnd || len(l.Replicas) < 3 {
			return fmt.Errorf("%s/%d: %+v", l.Topic, l.Range, l)
		}
		for _, r := range l.Replicas {
			if r.Role != "voter" || r.LogEnd != l.LogEnd || r.Lag != 0 || r.State != "leading" && r.State != "following" {
				return fmt.Errorf("%s/%d: replica %+v, log end %d", l.Topic, l.Range, r, l.LogEnd)
			}
		}
	}
	return nil
}

// checkTopic reads a topic back and checks K1 to K5. For topic exact, it also checks linearizability.
func (w *world) checkTopic(topic string, leases []harness.Lease, checks *[]string) error {
	switch {
	case topic == keyed:
		return w.checkKeyed(leases, checks)
	case topic == reported:
		return w.checkReported(leases, checks)
	case topic == accounts && w.load.transfers == nil:
		return nil
	case topic == accounts:
		return errors.Join(w.load.transfers.check(checks), w.compareOnDisk(leases))
	}
	ends := map[int32]int64{}
	for _, l := range leases {
		ends[l.Range] = l.HighWatermark
	}
	read := harness.ReadAll(w.t, w.c.Bootstrap(), topic, ends)
	// Retention may have moved the log starts during the read.
	if err := harness.Within(waitLimit, func() (err error) { leases, err = w.c.Leases(topic); return err }); err != nil {
		return err
	}
	acks := w.load.acks(topic)
	hold := harness.CheckLedger
	if topic == plain {
		hold = harness.CheckPlainLedger
	}
	errs := []error{hold(acks, read, leases...), w.compareOnDisk(leases)}
	if o := w.load.observers[topic]; o != nil {
		errs = append(errs, harness.Joined(o.Check(read, harness.Starts(leases))))
	}
	*checks = append(*checks, fmt.Sprintf("%s K1-K5 %d acknowledged", topic, len(acks)))
	if topic == exact {
		errs = append(errs, w.checkHistories(read, checks))
	}
	for i, err := range errs {
		if err != nil {
			errs[i] = fmt.Errorf("%s: %w", topic, err)
		}
	}
	return errors.Join(errs...)
}

// checkKeyed checks that the compacted topic has the latest value of every key, and that its replicas are equal (K5).
// Compaction must have reached the end that the log had at the previous check, so no fault can stop it unnoticed.
func (w *world) checkKeyed(leases []harness.Lease, checks *[]string) error {
	acks := w.load.acks(keyed)
	var read []*kgo.Record
	var breach error
	err := harness.Within(waitLimit, func() (err error) {
		if _, err = w.c.CompactedTo(keyed, w.keyedEnd); err != nil {
			return err
		}
		if read, err = w.c.ReadCompacted(keyed); err != nil {
			return err
		}
		if breach = harness.CheckLatest(acks, read); errors.Is(breach, harness.ErrStaleValue) {
			return breach // a tombstone may have expired during a slow read; a value that is really back stays
		}
		return nil
	})
	w.keyedEnd = leases[0].HighWatermark
	*checks = append(*checks, fmt.Sprintf("%s %d acknowledged, %d kept", keyed, len(acks), len(read)))
	if err := errors.Join(err, breach, w.compareOnDisk(leases)); err != nil {
		return fmt.Errorf("%s: %w", keyed, err)
	}
	return nil
}

// compareOnDisk checks K5. It retries, because retention or compaction may remove a segment meanwhile, and a
// reassignment that was still running may remove a replica.
func (w *world) compareOnDisk(leases []harness.Lease) error {
	return harness.Within(waitLimit, func() error {
		err := w.c.CompareReplicas(leases)
		if err != nil {
			leases = w.withoutRemovedReplicas(leases)
		}
		return err
	})
}

func (w *world) withoutRemovedReplicas(leases []harness.Lease) []harness.Lease {
	leases = slices.Clone(leases)
	for i, l := range leases {
		if now, err := w.lease(l.Topic, l.Range); err == nil {
			leases[i].Replicas = slices.DeleteFunc(slices.Clone(l.Replicas), func(old harness.Replica) bool {
				return !slices.ContainsFunc(now.Replicas, func(r harness.Replica) bool { return r.Node == old.Node })
			})
		}
	}
	return leases
}

// checkHistories checks that the operations on topic exact since the last check are linearizable.
func (w *world) checkHistories(read []harness.Read, checks *[]string) error {
	final := make([][]uint64, exactRanges)
	for _, r := range read {
		if r.Offset != int64(len(final[r.Range])) {
			return fmt.Errorf("range %d: read offset %d after %d records", r.Range, r.Offset, len(final[r.Range]))
		}
		final[r.Range] = append(final[r.Range], r.ID)
	}
	w.load.remember()
	var errs []error
	ops := 0
	for r, h := range w.load.histories {
		ops += h.Len()
		if err := h.Check(final[r], decide); err != nil {
			errs = append(errs, fmt.Errorf("history of range %d: %w", r, err))
		}
	}
	*checks = append(*checks, fmt.Sprintf("histories %d operations", ops))
	return errors.Join(errs...)
}

// stallTime returns how long the machine has stalled since the round began.
func (w *world) stallTime() time.Duration { return harness.Stalled() - w.stalledBefore }

// checkGroups waits until each group has committed all of topic exact, and checks that no committed offset decreased.
func (w *world) checkGroups(ends map[int32]int64, checks *[]string) error {
	var errs []error
	acks := w.load.acks(exact)
	commits := 0
	for _, m := range w.load.groups {
		errs = append(errs, harness.Within(waitLimit, func() error { return m.Reached(ends, acks) }))
		errs = append(errs, m.Breaches()...)
		n, _, _ := m.Counts()
		commits += n
	}
	*checks = append(*checks, fmt.Sprintf("groups %d commits", commits))
	return errors.Join(errs...)
}

// nothingLeft waits until no node has deleted files open, or directories of replicas that it should not have.
func (w *world) nothingLeft() error {
	return harness.Within(waitLimit, func() error {
		leases, err := w.c.Leases("")
		if err != nil {
			return err
		}
		for _, n := range w.c.Nodes {
			if files, size := n.UnlinkedFiles(); len(files) > 0 {
				return fmt.Errorf("%s has deleted files open, %d bytes: %v", n.Name, size, files)
			}
			want := 0
			for _, l := range leases {
				if slices.ContainsFunc(l.Replicas, func(r harness.Replica) bool { return r.Node == n.Name }) {
					want++
				}
			}
			dirs, err := filepath.Glob(filepath.Join(n.Dir, "store", "ranges", "*"))
			if err != nil || len(dirs) != want {
				return fmt.Errorf("%s has %d range directories, but %d replicas: %v (%v)", n.Name, len(dirs), want, dirs,
					err)
			}
		}
		return nil
	})
}

// held counts the resources of a node's process.
type held struct{ goroutines, files float64 }

func (w *world) holds() (map[string]held, error) {
	out := map[string]held{}
	for _, n := range w.c.Nodes {
		g, err := n.Metric("go_goroutines")
		f, err2 := n.Metric("process_open_fds")
		if err := errors.Join(err, err2); err != nil {
			return nil, err
		}
		out[n.Name] = held{g, f}
	}
	return out, nil
}

// An idle node may use this much more at the end than at the start. It may lead and follow more ranges by then, and
// its logs have more segments.
const (
	moreGoroutines = 60
	moreFiles      = 40 // in addition to one per segment
)

// backTo waits, after all clients have stopped, until every node is back near its initial resource use.
func (w *world) backTo(before map[string]held) (map[string]held, error) {
	var now map[string]held
	err := harness.Within(waitLimit, func() (err error) {
		if now, err = w.holds(); err != nil {
			return err
		}
		for name, h := range now {
			segments, err := filepath.Glob(filepath.Join(w.c.Node(name).Dir, "store", "ranges", "*", "*.log"))
			if err != nil {
				return err
			}
			if b := before[name]; h.goroutines > b.goroutines+moreGoroutines ||
				h.files > b.files+moreFiles+float64(len(segments)) {
				return fmt.Errorf("%s has %.0f goroutines and %.0f open files after all clients left, but had %.0f and "+
					"%.0f at the start", name, h.goroutines, h.files, b.goroutines, b.files)
			}
		}
		return nil
	})
	return now, err
}
