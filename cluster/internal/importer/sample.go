package importer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/imports"
)

const (
	// One fetch reads up to sampleBytes of each of samplesAtOnce partitions. A larger batch needs a fetch of its own.
	sampleBytes, samplesAtOnce = 32 << 10, 64
	sampleBrokers, sampleTime  = 4, 20 * time.Second
)

// sample is the result of reading the first batch of a partition.
type sample struct {
	at              imports.FetchPosition
	read, converted bool
	err             error
}

// readSamples converts the first batch of each partition, so that the plan has what would stop a copy at its start.
func (v *survey) readSamples(ctx context.Context, view *imports.View) {
	ctx, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()
	var all []*sample
	led := map[int32][]*sample{}
	for _, m := range v.found {
		for i := 0; m.err == nil && i < len(m.Leaders); i++ {
			p, err := view.Topics[m.Name].Partition(int32(i))
			ends := view.EndsOf(imports.SourceRange{Topic: m.Name, Index: int32(i)})
			p.Topic, p.Index = m.Name, int32(i)
			s := &sample{at: imports.FetchPosition{SourcePartition: p, Offset: ends.Start, LastEpoch: -1},
				err:  cmp.Or(err, ends.Err),
				read: ends.Start >= ends.Stable}
			all, led[p.Leader.Broker] = append(all, s), append(led[p.Leader.Broker], s)
		}
	}
	brokers := slices.Collect(maps.Keys(led))
	parallel.For(len(brokers), sampleBrokers, func(i int) {
		for part := range slices.Chunk(led[brokers[i]], samplesAtOnce) {
			fetchSamples(ctx, v.client, brokers[i], part)
		}
	})
	v.reportSamples(all)
}

// fetchSamples moves the first partition to the end after each fetch, because only the first may exceed the limits.
func fetchSamples(ctx context.Context, client *imports.Source, broker int32, due []*sample) {
	done := func(s *sample) bool { return s.read || s.err != nil }
	for due = slices.DeleteFunc(due, done); len(due) > 0; {
		positions := make([]imports.FetchPosition, len(due))
		for i, s := range due {
			positions[i] = s.at
		}
		got, err := client.Fetch(ctx, broker, positions,
			imports.FetchLimits{Bytes: sampleBytes * samplesAtOnce, PartitionBytes: sampleBytes, Wait: fetchWait})
		if ctx.Err() != nil {
			return
		}
		for i, s := range due {
			if s.err = err; err == nil && got.Parts[i] != nil {
				s.take(ctx, client, got.Parts[i])
			}
		}
		due = slices.DeleteFunc(slices.Concat(due[1:], due[:1]), done)
	}
}

func (s *sample) take(ctx context.Context, client *imports.Source, p *kmsg.FetchResponseTopicPartition) {
	if s.err = kerr.ErrorForCode(p.ErrorCode); errors.Is(s.err, kerr.OffsetOutOfRange) { // retention was faster
		s.at.Offset, s.err = client.Offset(ctx, s.at.SourcePartition, imports.LogStart)
	} else if s.err == nil {
		run, err := imports.Convert(ctx, s.at.Offset, p)
		s.read, s.converted = run.End > s.at.Offset || int64(s.at.Offset) >= p.LastStableOffset, run.Converted
		if err != nil && ctx.Err() == nil {
			s.err = unstorable(run.End, err)
		}
	}
}

func (v *survey) reportSamples(all []*sample) {
	var unread, old []string
	for _, s := range all {
		name := imports.SourceRange{Topic: s.at.Topic, Index: s.at.Index}.String()
		if v.refuse(name, s.err); s.err == nil && !s.read {
			unread = append(unread, name)
		} else if s.converted {
			old = append(old, s.at.Topic)
		}
	}
	if len(unread) > 0 {
		v.remark(phrase.UpTo(10, unread), "no record could be read in "+phrase.Roughly(sampleTime)+", so it is not known "+
			"whether their copy can begin", "plan fewer --topics at a time")
	}
	if len(old) > 0 {
		v.remark(phrase.UpTo(10, slices.Compact(old)), "records in the formats from before Kafka 0.11 are converted, and "+
			"keep their offsets", "")
	}
}
