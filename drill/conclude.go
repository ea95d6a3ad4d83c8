package drill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// conclude stops the load, reads all records back, and runs the checks.
func (r *runner) conclude(ctx context.Context) {
	r.enter("stopping the load")
	r.event("stopping the load and reading all records back")
	r.stopLoad(ctx)
	r.stopDefaultClient(ctx)
	var breaches []audit.Breach
	unknown := map[string]string{}
	seen := map[string]coverage{}
	if err := r.await(ctx, min(r.cfg.Patience, endLimit), r.caughtUp); err != nil {
		r.fail("the replicas of %s have not caught up: %v", r.topic, err)
	}
	acks := r.ledger.Acks()
	r.letObserverCatchUp(ctx, acks)
	// Stop first, so that all observed records are below the end offsets, even if other clients keep writing.
	r.observer.Stop()
	observed, asked := r.observer.Counts()
	read, starts, err := r.readBack(ctx)
	if err != nil {
		for _, k := range []string{audit.K1, audit.K2, audit.K4, audit.K7} {
			unknown[k] = "could not read all records back: " + err.Error()
		}
	} else {
		breaches = append(breaches, audit.CheckLedger(r.topic, acks, read, starts)...)
		breaches = append(breaches, r.observer.Check(read, starts)...)
		breaches = append(breaches, audit.CheckTransactions(r.ledger.Transactions(), read, !maps.Equal(starts, r.began))...)
		if r.app != nil {
			breaches = append(breaches, r.app.Lost(starts)...)
		}
	}
	r.history(ctx, unknown)
	spans, held, epochs := r.leases.Outcome()
	breaches = append(breaches, held...)
	scrubbed, found := r.scrub(ctx, unknown)
	breaches = append(breaches, found...)

	load, given := &r.report.Load, r.ledger.GivenUp()
	load.Sent, load.HeldBack = r.ledger.Sent()
	load.Acked, load.Read, load.GivenUp = int64(r.ledger.Count()), observed-r.readOfDefaultClient(), len(given)
	if len(given) > 0 {
		r.note("the producer gave up on %s; first error: %v", phrase.Counted(len(given), "record"), given[0].Err)
	}
	seen[audit.K1] = coverage{r.countKept(acks, starts), "acknowledged records"}
	seen[audit.K2] = coverage{observed, "records read twice"}
	seen[audit.K3] = coverage{asked, "offset queries"}
	seen[audit.K4] = coverage{int64(len(read)), "records read back"}
	seen[audit.K5] = coverage{scrubbed, "segments compared"}
	seen[audit.K6] = coverage{epochs, "epochs seen"}
	if r.cfg.Transactions {
		seen[audit.K7] = coverage{int64(len(r.ledger.Transactions())), "transactions"}
	}
	r.report.Checks = checksOf(breaches, seen, unknown)
	r.report.Leases = spans
	r.report.measure(acks, r.report.Started.Add(time.Duration(r.report.TookMS)*time.Millisecond))
}

// stopLoad stops the producer and waits for the responses to records in flight.
func (r *runner) stopLoad(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, endLimit)
	defer cancel()
	if err := r.ledger.Stop(bounded); err != nil {
		r.note("some records got no response within %s after the load stopped", endLimit)
	}
	r.report.TookMS = time.Since(r.report.Started).Milliseconds()
}

// caughtUp returns nil if the topic is healthy, every replica has caught up with its leader, and all records are
// visible to consumers.
func (r *runner) caughtUp(ctx context.Context) error {
	if err := r.healthy(ctx); err != nil {
		return err
	}
	leases, err := r.admin.Leases(ctx, r.topic)
	if err != nil {
		return err
	}
	for _, l := range leases {
		if l.HighWatermark != l.LogEnd || l.LogEnd == adminapi.Unknown {
			return fmt.Errorf("%s/%d has log end %d, but high watermark %d", l.Topic, l.Range, l.LogEnd, l.HighWatermark)
		}
		for _, rep := range l.Replicas {
			if rep.LogEnd != l.LogEnd && r.report.OwnTopic { // other clients may still write to an existing topic
				return fmt.Errorf("%s/%d has log end %d, but its replica on %s is at %d", l.Topic, l.Range, l.LogEnd, rep.Node,
					rep.LogEnd)
			}
		}
	}
	return nil
}

// readBack reads the drill's part of the topic with a new client. Retention may delete records meanwhile, so read is
// complete only from starts.
func (r *runner) readBack(ctx context.Context) (read []audit.Read, starts map[int32]int64, err error) {
	r.enter("reading all records back")
	ctx, cancel := context.WithTimeout(ctx, 5*endLimit)
	defer cancel()
	offsets, err := r.client(retryEOF)
	if err != nil {
		return nil, nil, err
	}
	defer offsets.Close()
	admin := kadm.NewClient(offsets)
	ends, err := admin.ListEndOffsets(ctx, r.topic)
	starts, startsErr := r.starts(ctx, admin)
	if err = errors.Join(err, ends.Error(), startsErr); err != nil {
		return nil, nil, err
	}
	from, left := map[int32]kgo.Offset{}, map[int32]int64{}
	ends.Each(func(l kadm.ListedOffset) {
		if l.Offset > starts[l.Partition] {
			from[l.Partition], left[l.Partition] = kgo.NewOffset().At(starts[l.Partition]), l.Offset
		}
	})
	if len(left) == 0 {
		return nil, starts, nil
	}
	client, err := r.consumer(from, kgo.KeepControlRecords()) // a range may end with the marker of a transaction
	if err != nil {
		return nil, nil, err
	}
	defer client.Close()
	err = audit.ReadTo(ctx, client, left, func(rec *kgo.Record) {
		if !rec.Attrs.IsControl() {
			read = append(read, r.readOf(rec))
		}
		if r.app != nil {
			r.app.ReadBack(rec)
		}
	})
	if err == nil {
		starts, err = r.starts(ctx, admin)
	}
	return read, starts, err
}

// starts returns the end offset of each range from before the drill, or its current start offset if that is higher.
func (r *runner) starts(ctx context.Context, admin *kadm.Client) (map[int32]int64, error) {
	listed, err := admin.ListStartOffsets(ctx, r.topic)
	if err = errors.Join(err, listed.Error()); err != nil {
		return nil, err
	}
	starts := maps.Clone(r.began)
	listed.Each(func(l kadm.ListedOffset) { starts[l.Partition] = max(starts[l.Partition], l.Offset) })
	return starts, nil
}

// countKept returns the number of acknowledged records at or above starts, and adds a note about the others.
func (r *runner) countKept(acks []audit.Ack, starts map[int32]int64) int64 {
	deleted := 0
	for _, a := range acks {
		if a.Offset < starts[a.Range] {
			deleted++
		}
	}
	if deleted > 0 {
		r.note("retention or a trim deleted %s before the checks, which leave %s out",
			phrase.Counted(deleted, "acknowledged record"), phrase.Plural(deleted, "it", "them"))
	}
	return int64(len(acks) - deleted)
}

// readOf converts a record. The result has an id only if the header names this drill and the value is intact.
func (r *runner) readOf(rec *kgo.Record) audit.Read {
	out, _ := audit.ReadOf(rec)
	if !slices.ContainsFunc(rec.Headers,
		func(h kgo.RecordHeader) bool { return h.Key == audit.RunHeader && string(h.Value) == r.run() }) {
		out.ID = audit.NotInLedger
	}
	return out
}

// letObserverCatchUp waits until the observer has read the last acknowledged records.
func (r *runner) letObserverCatchUp(ctx context.Context, acks []audit.Ack) {
	err := r.await(ctx, min(r.cfg.Patience, endLimit), func(context.Context) error { return r.observer.Reached(acks) })
	if err != nil {
		r.fail("the consumer did not receive all acknowledged records: %v", err)
	}
}

// history fetches and checks the cluster's own lease history of every range.
func (r *runner) history(ctx context.Context, unknown map[string]string) {
	for n := range r.report.Ranges {
		err := r.await(ctx, endLimit, func(ctx context.Context) error {
			d, err := r.admin.Lease(ctx, r.topic, int32(n))
			if err == nil {
				r.leases.History(d)
			}
			return err
		})
		if err != nil {
			unknown[audit.K6] = fmt.Sprintf("could not get the lease history of %s/%d: %v", r.topic, n, err)
		}
	}
}

// scrub seals every range, which puts the root hashes of its segments into the catalogue. It then compares every
// replica with the catalogue (K5).
func (r *runner) scrub(ctx context.Context, unknown map[string]string) (ok int64, out []audit.Breach) {
	r.enter("sealing segments and comparing replicas")
	for n := range r.report.Ranges {
		err := r.await(ctx, endLimit, func(ctx context.Context) error {
			_, err := r.admin.Seal(ctx, r.topic, int32(n), adminapi.SealRequest{})
			if hasCode(err, adminapi.CodeNeverWritten) {
				return nil
			}
			return err
		})
		if err != nil {
			unknown[audit.K5] = fmt.Sprintf("%s/%d could not be sealed: %v", r.topic, n, err)
			return 0, nil
		}
	}
	// Followers seal a little later than the leader, so retry while any segment could not be compared.
	err := r.await(ctx, endLimit, func(ctx context.Context) error {
		ok, out = 0, nil
		var why error
		_, err := r.admin.Scrub(ctx, adminapi.ScrubRequest{Topic: r.topic, Range: -1}, func(v adminapi.ScrubVerdict) error {
			switch v.Verdict {
			case adminapi.ScrubOK:
				ok++
			case adminapi.ScrubBad:
				out = append(out, audit.Breachf(audit.K5, "%s on %s: segment %d: %s", v.Range, v.Node, v.Base, v.Reason))
			default:
				why = fmt.Errorf("%s on %s: could not compare segment %d: %s", v.Range, v.Node, v.Base, v.Reason)
			}
			return nil
		})
		return errors.Join(err, why)
	})
	if err != nil {
		unknown[audit.K5] = err.Error()
	}
	return ok, out
}
