package records

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/topicconfig"
)

const (
	// decodedBytes limits the large records that all reads have decompressed, and so each of them.
	decodedBytes = 256 << 20
	// largeResponseBytes limits the responses above smallResponse. Each counts as the largest batch that a topic takes.
	largeResponseBytes = 2 * topicconfig.MaxBatchBytes
	smallResponse      = fetchBytes + 1<<20
	// sharedFetchBytes is what one read asks of all leaders together, and minFetchBytes of each.
	sharedFetchBytes = 3 * fetchBytes
	minFetchBytes    = 256 << 10
	// collectFrom is the size from which memory is collected before another read gets its turn.
	collectFrom = 16 << 20
	// turnTime is how long a read that has an end waits for its turn.
	turnTime = time.Minute
)

var errNoTurn = errors.New("other reads have held the memory for large records for a minute: stop a slow download, " +
	"or try again later")

// Budget limits the memory for large batches and records of all reads that share it. A read waits for its turn.
//
// A read that waits for decoded may hold a part of responses, but never the other way round. It holds no part of
// decoded then. So reads can't wait for each other in a circle.
type Budget struct {
	responses, decoded *semaphore.Weighted
}

// NewBudget returns a budget that no read uses yet.
func NewBudget() *Budget {
	return &Budget{semaphore.NewWeighted(largeResponseBytes), semaphore.NewWeighted(decodedBytes)}
}

// options make a client refuse a large response before it allocates the memory.
func (b *Budget) options() []kgo.Opt {
	if b == nil {
		return nil
	}
	return []kgo.Opt{kgo.FetchMaxBytes(fetchBytes), kgo.BrokerMaxReadBytes(smallResponse)}
}

// portion is the part of a Budget that one scan holds.
type portion struct {
	// hasLarge has the leaders whose last response was large.
	hasLarge map[int32]bool
	decoded  int64
	// waited gives the note of the first long wait.
	waited sync.Once
}

// fetch sends a request. If the response is large, it waits for its turn. It may run in any goroutine.
func (s *scan) fetch(ctx context.Context, req *kmsg.FetchRequest, f *fetched, expectLarge bool) {
	if !expectLarge {
		f.resp, f.err = req.RequestWith(ctx, s.Broker(int(f.leader)))
		// The library does not export this error.
		if s.budget == nil || f.err == nil || !strings.Contains(f.err.Error(), "invalid large response size") {
			return
		}
	}
	if f.err = s.acquire(ctx, s.budget.responses, topicconfig.MaxBatchBytes); f.err == nil {
		f.large = true
		f.resp, f.err = req.RequestWith(ctx, s.large.Broker(int(f.leader)))
	}
}

// drop frees a response, and returns its size if that was reserved.
func (s *scan) drop(f *fetched) (bytes int) {
	if !f.large {
		return 0
	}
	for i := 0; f.resp != nil && i < len(f.resp.Topics); i++ {
		for _, p := range f.resp.Topics[i].Partitions {
			bytes += len(p.RecordBatches)
		}
	}
	f.resp = nil
	release(s.budget.responses, topicconfig.MaxBatchBytes, int64(bytes))
	return bytes
}

// acquire may run in any goroutine.
func (s *scan) acquire(ctx context.Context, pool *semaphore.Weighted, bytes int64) error {
	brief, cancel := context.WithTimeout(ctx, noteAfter)
	defer cancel()
	if err := pool.Acquire(brief, bytes); err == nil || ctx.Err() != nil {
		return err
	}
	s.waited.Do(func() { s.note("large records take turns in memory, so this read has to wait") })
	if s.follow {
		return pool.Acquire(ctx, bytes)
	}
	long, cancel := context.WithTimeout(ctx, turnTime)
	defer cancel()
	if err := pool.Acquire(long, bytes); err == nil || ctx.Err() != nil {
		return err
	}
	return errNoTurn
}

func release(pool *semaphore.Weighted, held, used int64) {
	if used >= collectFrom {
		runtime.GC()
	}
	pool.Release(held)
}

// reserveDecoded waits until the scan may decompress that many bytes.
func (s *scan) reserveDecoded(ctx context.Context, bytes int64) error {
	if bytes > decodedBytes {
		return fmt.Errorf("%w: a record has %d bytes, and the limit here is %d", vtop.ErrBatchTooLarge, bytes, decodedBytes)
	} else if bytes <= s.decoded {
		return nil
	}
	s.releaseDecoded()
	err := s.acquire(ctx, s.budget.decoded, bytes)
	if err == nil {
		s.decoded = bytes
	}
	return err
}

func (s *scan) releaseDecoded() {
	if s.decoded > 0 {
		r := &s.decoder.record
		r.Key, r.Value, r.Headers = nil, nil, nil
		release(s.budget.decoded, s.decoded, s.decoded)
		s.decoded = 0
	}
}
