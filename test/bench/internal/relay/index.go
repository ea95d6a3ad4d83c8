package relay

import (
	"bytes"
	"sort"
	"sync"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// maxKeptBytes is the largest batch that also stays in memory, so that a consumer of a slow topic reads no file.
const maxKeptBytes = 64 << 10

// entry is one batch.
type entry struct {
	// next is the offset after its records, and end that of its round.
	next int64
	end  uint64
	// position and size locate it in the file, and kept is a copy or nil.
	position int64
	size     int
	kept     []byte
}

// index assigns offsets, and finds the batches for consumers.
type index struct {
	fileBytes int64

	mu      sync.Mutex
	changed *sync.Cond
	// ranges has the batches that are still in the file, and starts the offset of the first.
	ranges [][]entry
	starts []int64
	// readable is the end of the last round that a majority has, including the leader.
	readable uint64
}

func newIndex(file *ring, ranges int32) *index {
	x := &index{fileBytes: file.size, ranges: make([][]entry, ranges), starts: make([]int64, ranges)}
	x.changed = sync.NewCond(&x.mu)
	return x
}

// add writes the offsets into the batches of a request, and returns its response.
func (x *index) add(req *kmsg.ProduceRequest, r round) *kmsg.ProduceResponse {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.dropBefore(r.position + int64(len(r.blocks)) - x.fileBytes)
	topic := kmsg.ProduceResponseTopic{Topic: Topic}
	for _, p := range req.Topics[0].Partitions {
		b, base := batch.Batch(p.Records), x.endOffset(p.Partition)
		b.Stamp(vtop.Offset(base), 0)
		within := uintptr(unsafe.Pointer(&b[0])) - uintptr(unsafe.Pointer(&r.blocks[0]))
		e := entry{next: base + int64(b.Count()), end: r.end, position: r.position + int64(within), size: len(b)}
		if len(b) <= maxKeptBytes {
			e.kept = bytes.Clone(b)
		}
		x.ranges[p.Partition] = append(x.ranges[p.Partition], e)
		topic.Partitions = append(topic.Partitions,
			kmsg.ProduceResponseTopicPartition{Partition: p.Partition, BaseOffset: base})
	}
	return &kmsg.ProduceResponse{Version: req.Version, Topics: []kmsg.ProduceResponseTopic{topic}}
}

func (x *index) endOffset(i int32) int64 {
	if entries := x.ranges[i]; len(entries) > 0 {
		return entries[len(entries)-1].next
	}
	return x.starts[i]
}

// dropBefore forgets the batches that are about to be overwritten.
func (x *index) dropBefore(position int64) {
	for i := range x.ranges {
		for len(x.ranges[i]) > 0 && x.ranges[i][0].position < position {
			x.starts[i], x.ranges[i] = x.ranges[i][0].next, x.ranges[i][1:]
		}
	}
}

func (x *index) publish(readable uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if readable > x.readable {
		x.readable = readable
		x.changed.Broadcast()
	}
}

// found is what a consumer gets from one range.
type found struct {
	partition int32
	code      int16
	endOffset int64
	bytes     int
	batches   []entry
}

// await returns the ranges that have batches or an error for a consumer. It waits for one until the time is over.
func (x *index) await(asked []kmsg.FetchRequestTopicPartition, limit time.Duration) (out []found) {
	over := false
	timer := time.AfterFunc(limit, func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		over = true
		x.changed.Broadcast()
	})
	defer timer.Stop()
	x.mu.Lock()
	defer x.mu.Unlock()
	for {
		for _, p := range asked {
			if f := x.find(p); f.bytes > 0 || f.code != 0 {
				out = append(out, f)
			}
		}
		if len(out) > 0 || over {
			return out
		}
		x.changed.Wait()
	}
}

func (x *index) find(p kmsg.FetchRequestTopicPartition) found {
	f, entries := found{partition: p.Partition, endOffset: x.endOffset(p.Partition)}, x.ranges[p.Partition]
	if p.FetchOffset < x.starts[p.Partition] {
		f.code = kerr.OffsetOutOfRange.Code
		return f
	}
	entries = entries[sort.Search(len(entries), func(i int) bool { return entries[i].next > p.FetchOffset }):]
	for i, e := range entries {
		if e.end > x.readable || i > 0 && f.bytes+e.size > int(p.PartitionMaxBytes) {
			break
		}
		f.bytes, f.batches = f.bytes+e.size, entries[:i+1]
	}
	return f
}
