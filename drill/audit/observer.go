package audit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Observer is a read-only client. It consumes records as they arrive, and polls the start and end offsets of each
// range. Check compares these observations with the final log: no offset decreased (K3), and every offset still has
// the value that was read from it (K2). Its methods are safe for concurrent use.
type Observer struct {
	client *kgo.Client
	cfg    ObserverConfig
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex
	breaches []Breach
	read     map[place]uint64
	next     map[int32]int64
	asked    int64
	latest   map[int32]seenEnd
	first    map[int32]int64
	// startsBack lists the responses whose start offset was lower than an earlier one.
	startsBack []startBack
}

// ObserverConfig configures an Observer.
type ObserverConfig struct {
	Topic string
	// OnlyPayloads declares that every record of the topic is a Payload. Any other value is then a breach.
	OnlyPayloads bool
	// Witness, if not nil, receives all observations. The record values must then be Payloads.
	Witness Witness
}

// Witness receives the observations of an Observer. Calls of one method for one range never overlap.
type Witness interface {
	// SawRecords reports consecutive records, starting at offset.
	SawRecords(r int32, offset int64, ids []uint64, at time.Time)
	// SawEnd reports the end offset of a range, and the epoch of the leader that returned it.
	SawEnd(r int32, end int64, epoch int32, asked, answered time.Time)
}

type seenEnd struct {
	epoch  int32
	offset int64
}

type startBack struct {
	r      int32
	asked  time.Time
	breach Breach
}

// StartObserver observes a topic until Stop is called. client must consume that topic. Stop closes the client.
func StartObserver(client *kgo.Client, cfg ObserverConfig) *Observer {
	ctx, cancel := context.WithCancel(context.Background())
	o := newObserver(cfg)
	o.client, o.cancel = client, cancel
	o.wg.Go(func() { o.consume(ctx) })
	o.wg.Go(func() { o.ask(ctx) })
	return o
}

func newObserver(cfg ObserverConfig) *Observer {
	return &Observer{cfg: cfg, read: map[place]uint64{}, next: map[int32]int64{}, latest: map[int32]seenEnd{},
		first: map[int32]int64{}}
}

func (o *Observer) breach(check, format string, args ...any) {
	o.breaches = append(o.breaches, Breachf(check, format, args...))
}

func (o *Observer) consume(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := o.client.PollFetches(ctx)
		now := time.Now()
		o.mu.Lock()
		fetches.EachError(func(_ string, r int32, err error) {
			var loss *kgo.ErrDataLoss
			if errors.As(err, &loss) {
				o.breach(K3, "the consumer of %s/%d detected data loss: %v", o.cfg.Topic, r, err)
			}
		})
		fetches.EachRecord(o.sawRecord)
		o.mu.Unlock()
		if o.cfg.Witness != nil {
			fetches.EachPartition(func(p kgo.FetchTopicPartition) { o.witnessRecords(p, now) })
		}
	}
}

func (o *Observer) sawRecord(r *kgo.Record) {
	if _, err := PayloadID(r.Value); err != nil && o.cfg.OnlyPayloads {
		o.breach(K2, "the record read at %s was never written: %v", place{r.Partition, r.Offset}.in(o.cfg.Topic), err)
	}
	if r.Offset < o.next[r.Partition] {
		o.breach(K3, "the consumer of %s/%d went back from offset %d to %d", o.cfg.Topic, r.Partition, o.next[r.Partition],
			r.Offset)
	}
	o.next[r.Partition] = r.Offset + 1
	o.read[place{r.Partition, r.Offset}] = sumOf(r.Value)
}

// witnessRecords passes fetched records to the witness, with one call per sequence of consecutive offsets.
func (o *Observer) witnessRecords(p kgo.FetchTopicPartition, at time.Time) {
	var ids []uint64
	for i, r := range p.Records {
		id, err := PayloadID(r.Value)
		if err != nil {
			return // sawRecord has reported the breach
		}
		ids = append(ids, id)
		if i+1 == len(p.Records) || p.Records[i+1].Offset != r.Offset+1 {
			o.cfg.Witness.SawRecords(p.Partition, r.Offset-int64(len(ids))+1, ids, at)
			ids = nil
		}
	}
}

const askEvery = 50 * time.Millisecond

func (o *Observer) ask(ctx context.Context) {
	adm := kadm.NewClient(o.client)
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		bounded, cancel := context.WithTimeout(ctx, 5*time.Second)
		asked := time.Now()
		ends, endErr := adm.ListEndOffsets(bounded, o.cfg.Topic)
		answered := time.Now()
		starts, startErr := adm.ListStartOffsets(bounded, o.cfg.Topic)
		cancel()
		o.mu.Lock()
		if endErr == nil {
			o.asked++
			ends.Each(func(l kadm.ListedOffset) { o.sawEnd(l, asked, answered) })
		}
		if startErr == nil {
			starts.Each(func(l kadm.ListedOffset) { o.sawStart(l, answered) })
		}
		o.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

// sawEnd checks an end offset. A leader confirms its lease before it answers, so no epoch excuses a lower one.
func (o *Observer) sawEnd(l kadm.ListedOffset, asked, answered time.Time) {
	if l.Err != nil {
		return
	}
	if o.cfg.Witness != nil {
		o.cfg.Witness.SawEnd(l.Partition, l.Offset, l.LeaderEpoch, asked, answered)
	}
	before := o.latest[l.Partition]
	if l.Offset < before.offset {
		o.breach(K3, "the end of %s/%d went back from %d (epoch %d) to %d (epoch %d)", o.cfg.Topic, l.Partition,
			before.offset,
			before.epoch, l.Offset, l.LeaderEpoch)
	}
	o.latest[l.Partition] = seenEnd{l.LeaderEpoch, l.Offset}
}

func (o *Observer) sawStart(l kadm.ListedOffset, asked time.Time) {
	if l.Err != nil {
		return
	}
	before := o.first[l.Partition]
	if l.Offset < before {
		o.startsBack = append(o.startsBack, startBack{l.Partition, asked,
			Breachf(K3, "the start of %s/%d went back from %d to %d", o.cfg.Topic, l.Partition, before, l.Offset)})
	}
	o.first[l.Partition] = max(before, l.Offset)
}

// ForgiveStarts discards the decreases of the start offset for which deposed returns true, and returns their number.
// Only a server that answers ListOffsets without confirming its lease needs this.
func (o *Observer) ForgiveStarts(deposed func(r int32, asked time.Time) bool) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := len(o.startsBack)
	o.startsBack = slices.DeleteFunc(o.startsBack, func(s startBack) bool { return deposed(s.r, s.asked) })
	return before - len(o.startsBack)
}

// Reached returns nil once the reader has passed every acknowledged record.
func (o *Observer) Reached(acks []Ack) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range acks {
		if o.next[a.Range] <= a.Offset {
			return fmt.Errorf("the consumer of %s/%d is at offset %d, but offset %d is acknowledged", o.cfg.Topic, a.Range,
				o.next[a.Range], a.Offset)
		}
	}
	return nil
}

// Positions returns the next offset to read in each range that the reader has had records from.
func (o *Observer) Positions() map[int32]int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.next)
}

// Counts returns the number of records read and the number of queries for the end offsets.
func (o *Observer) Counts() (read, asked int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return int64(len(o.read)), o.asked
}

// Stop stops the observer and closes its client.
func (o *Observer) Stop() {
	o.cancel()
	o.wg.Wait()
	o.client.Close()
}

// Check returns the breaches found so far. final is the content of the topic after all writes have stopped. For a topic
// with retention, starts has the start offsets from after final was read, because the observer's own may be older.
func (o *Observer) Check(final []Read, starts map[int32]int64) []Breach {
	o.mu.Lock()
	defer o.mu.Unlock()
	first := maps.Clone(o.first)
	for r, start := range starts {
		first[r] = max(first[r], start)
	}
	out := slices.Clone(o.breaches)
	for _, s := range o.startsBack {
		out = append(out, s.breach)
	}
	return append(out, compareRead(o.cfg.Topic, o.read, final, first)...)
}

// compareRead compares the records consumed during the run with the final log, at or above starts.
func compareRead(topic string, read map[place]uint64, final []Read, starts map[int32]int64) (out []Breach) {
	now := make(map[place]uint64, len(final))
	for _, r := range final {
		now[place{r.Range, r.Offset}] = r.Sum
	}
	for p, sum := range read {
		if got, ok := now[p]; ok && got != sum {
			out = append(out, Breachf(K2, "the value at %s has changed since it was first read", p.in(topic)))
		} else if !ok && p.offset >= starts[p.r] {
			out = append(out, Breachf(K2, "the record read earlier at %s is missing", p.in(topic)))
		}
	}
	return out
}
