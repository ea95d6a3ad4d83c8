package importer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/wait"
)

// staleKeys take about 40 MB.
const staleKeys = 1 << 20

// firstCopy is what a cursor knows of the time until its log first had all that the source had.
//
// Since Kafka 3.1, a tombstone outlives its value by delete.retention.ms. Before, and in the old message formats, that
// time runs from its write. So an old tombstone can vanish moments after its value was copied.
type firstCopy struct {
	complete bool
	// doubted is set until a search has shown that the copy lacks no tombstone. stale says why it does.
	doubted bool
	stale   string
	// restarts counts how often the log has lost all its values, after which a copy is a first one again.
	restarts int
	// err has kept the search from ending since errSince.
	err      error
	errSince time.Time
}

// recheck searches the doubted copies for stale values, one range at a time. It has connections of its own, because on
// those of the job each read would wait behind a fetch that waits for new records.
func (j *job) recheck(ctx context.Context) {
	client, err := imports.NewSource(j.Brokers, j.login.Options())
	if err != nil { // the job has got its client from the same arguments
		return
	}
	defer client.Close()
	for range wait.Ticks(ctx, routeEvery) {
		for _, c := range j.where((*cursor).needsRecheck) {
			r, first := rangeReader{j, client, c}, c.firstCopy()
			search := imports.StaleSearch{Source: r.readSource, Copy: r.readCopy, CatchUp: r.catchUp, MaxKeys: staleKeys}
			stale, err := search.Find(ctx, c.log.Start(), c.log.Committed())
			c.rechecked(first.restarts, stale, err)
		}
	}
}

func (c *cursor) firstCopy() firstCopy {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.first
}

func (c *cursor) needsRecheck() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.first.complete && c.first.doubted && c.first.stale == "" && c.stored.Stopped == "" && c.routed
}

// awaitsRecheckLocked reports whether only the search keeps the copy from counting as complete.
func (c *cursor) awaitsRecheckLocked() bool {
	return c.first.doubted && (c.first.complete || c.freshFor != unlimited && c.log.Committed() >= c.sourceEnd)
}

func (c *cursor) rechecked(restarts int, stale vtop.Offset, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.first.err == nil {
		c.first.errSince = time.Now()
	}
	if c.first.err = err; err != nil || restarts != c.first.restarts {
		return
	}
	if c.first.doubted = stale >= 0; stale >= 0 {
		c.first.stale = fmt.Sprintf("the source has removed the value at offset %d and its key's tombstone during the "+
			"first copy, so a deleted key would stay. Before Kafka 3.1, old tombstones can vanish immediately. If "+
			"this repeats, raise delete.retention.ms there first", stale)
	}
}

// rangeReader reads a range again, in both clusters.
type rangeReader struct {
	*job
	client *imports.Source
	cursor *cursor
}

const (
	// rereadPause and rereadTries let a search outlast an election, because it would have to begin again.
	rereadPause, rereadTries = 250 * time.Millisecond, 60
	rereadBytes              = 1 << 20
)

var (
	errNoRecords = imports.Refuse("check the brokers of both clusters", "a second read of the range returns no records")
	errThrottled = imports.Refuse("raise the source's quota for the client "+imports.ClientID,
		"the source's quota holds back a second read of the range")
)

// patiently repeats a read while this node copies the range.
func (r rangeReader) patiently(ctx context.Context, read func() (imports.Run, error)) (imports.Run, error) {
	for tries := 1; ; tries++ {
		run, err := read()
		if err == nil || tries == rereadTries || !r.isCurrent() || wait.Sleep(ctx, rereadPause) != nil {
			return run, err
		}
	}
}

func (r rangeReader) isCurrent() bool { return (*r.cursors.Load())[r.cursor.id] == r.cursor }

func (r rangeReader) readSource(ctx context.Context, from vtop.Offset) (imports.Run, error) {
	return r.patiently(ctx, func() (imports.Run, error) {
		run, bytes, err := readAt(ctx, r.client, r.cursor.partition(), from, rereadBytes)
		if err == nil {
			err = wait.Sleep(ctx, r.throttle.Reserve(bytes))
		}
		return run, err
	})
}

func (r rangeReader) readCopy(ctx context.Context, from vtop.Offset) (imports.Run, error) {
	return r.patiently(ctx, func() (imports.Run, error) { return readLog(r.cursor.log, from, rereadBytes) })
}

func (r rangeReader) catchUp(ctx context.Context) (start, end vtop.Offset, err error) {
	if start, err = r.client.Offset(ctx, r.cursor.partition(), imports.LogStart); err != nil {
		return 0, 0, err
	}
	end, err = r.client.Offset(ctx, r.cursor.partition(), imports.LastStable)
	for err == nil && r.cursor.log.Committed() < end {
		if err = wait.Sleep(ctx, routeEvery); !r.isCurrent() || !r.cursor.needsRecheck() {
			err = imports.Refuse("see the range's other errors", "the copy does not advance")
		}
	}
	return start, end, err
}

// readAt is an imports.Reader for a source. It also returns the bytes of the response. It waits for a quota, which the
// fetches of the copy would otherwise always use up.
func readAt(ctx context.Context, client *imports.Source, p imports.SourcePartition, from vtop.Offset,
	bytes int32) (imports.Run, int, error) {
	for began := time.Now(); ; {
		run, got, err := readOnce(ctx, client, p, from, bytes)
		if !errors.Is(err, errThrottled) || time.Since(began) > silenceGrace || wait.Sleep(ctx, firstPause) != nil {
			return run, got, err
		}
	}
}

func readOnce(ctx context.Context, client *imports.Source, p imports.SourcePartition, from vtop.Offset,
	bytes int32) (imports.Run, int, error) {
	got, err := client.Fetch(ctx, p.Leader.Broker,
		[]imports.FetchPosition{{SourcePartition: p, Offset: from, LastEpoch: -1}},
		imports.FetchLimits{Bytes: bytes, PartitionBytes: bytes, Wait: fetchWait})
	if err != nil {
		return imports.Run{}, 0, err
	}
	run, part := imports.Run{End: from}, got.Parts[0]
	if part == nil {
		return run, 0, errThrottled
	} else if err = kerr.ErrorForCode(part.ErrorCode); err == nil {
		run, err = imports.Convert(ctx, from, part)
	}
	if errors.Is(err, kerr.OffsetOutOfRange) {
		if start, startErr := client.Offset(ctx, p, imports.LogStart); startErr == nil && start > from {
			return imports.Run{End: start}, 0, nil
		}
	}
	if err == nil && run.End == from {
		err = errNoRecords
	}
	return run, got.Bytes, err
}

// readLog is an imports.Reader for a copy.
func readLog(log Log, from vtop.Offset, bytes int) (run imports.Run, _ error) {
	if start := log.Start(); start > from {
		return imports.Run{End: start}, nil
	}
	data, err := log.Read(from, bytes)
	for b, bad := range batch.All(data) {
		if err = bad; err == nil {
			run.Batches, run.End = append(run.Batches, b), b.LastOffset()+1
		}
	}
	if err == nil && run.End <= from {
		err = errNoRecords
	}
	if err != nil {
		return run, failedHere(fmt.Sprint("read the copy at offset ", from), err)
	}
	return run, nil
}
