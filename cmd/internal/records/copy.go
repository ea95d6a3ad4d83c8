package records

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"strconv"
	"sync"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/topicconfig"
)

// Copied is the result of Copy.
type Copied struct {
	Source string `json:"source"`
	Target string `json:"target"`
	Ranges int    `json:"ranges"`
	// Records and Bytes were written by this call. Existing records were in the target before.
	Records  int64 `json:"records"`
	Bytes    int64 `json:"bytes"`
	Existing int64 `json:"existing_records"`
	// Verified says that the target was read back, and has the same records as the source.
	Verified bool `json:"verified"`
	// Newer counts the offsets of the source after those that were copied.
	Newer int64 `json:"newer_offsets"`
}

// copier is one call of Copy.
type copier struct {
	source, target side
	// final has the settings of the source, and interim those that the target has until it is verified.
	final, interim map[string]string
	result         Copied
}

// Copy makes target a topic with the ranges, settings and committed records that source has when the call begins, and
// compares the two. If the target exists and has only the first of these records, Copy adds the others.
func Copy(ctx context.Context, cluster Cluster, source, target string, observer Observer) (_ Copied, err error) {
	c := &copier{source: side{report: observer.Progress}, target: side{report: observer.Progress}}
	notes := Observer{Note: observer.Note}
	if c.source.session, c.source.layout, err = cluster.open(ctx, source, nil, notes); err != nil {
		return Copied{}, err
	}
	defer c.source.Close()
	spans, err := c.source.awaitTransactions(ctx)
	if err != nil {
		return Copied{}, err
	}
	if err := c.chooseSettings(ctx, target); err != nil {
		return Copied{}, err
	}
	plan := &blueprint{int32(len(spans)), int16(c.source.layout.replicas), c.interim}
	if c.target.session, c.target.layout, err = cluster.open(ctx, target, plan, notes); err != nil {
		return Copied{}, err
	}
	defer c.target.Close()
	c.result = Copied{Source: source, Target: target, Ranges: len(spans)}
	read := make([]digest, len(spans))
	if !c.target.created {
		if err := c.resume(ctx, spans, read); err != nil {
			return Copied{}, err
		}
	}
	if err = c.transfer(ctx, spans, read); err == nil {
		err = c.finish(ctx, spans, read)
	}
	return c.result, err
}

// openSettings make a topic accept every record unchanged, and delete none.
var openSettings = map[string]string{
	topicconfig.CleanupPolicy: "delete", topicconfig.RetentionMs: "-1", topicconfig.RetentionBytes: "-1",
	topicconfig.MessageTimestampType: "CreateTime", topicconfig.CompressionType: "producer",
	topicconfig.TimestampBeforeMaxMs: strconv.FormatInt(math.MaxInt64, 10),
	topicconfig.TimestampAfterMaxMs:  strconv.FormatInt(math.MaxInt64, 10),
	topicconfig.MaxMessageBytes:      strconv.Itoa(topicconfig.MaxBatchBytes),
	topicconfig.MaxDecompressedBytes: strconv.Itoa(topicconfig.ParseProduce(nil).MaxRecord),
}

// chooseSettings adds openSettings to those of the source. The source's own settings may refuse its older records,
// replace their times, or delete records before they are compared.
func (c *copier) chooseSettings(ctx context.Context, target string) error {
	found, err := c.source.awaitSettings(ctx)
	if err != nil {
		return err
	}
	c.final, c.interim = found.own, maps.Clone(found.own)
	if errors.Is(c.source.alter(ctx, target, c.final, true), ErrDenied) {
		c.source.observer.note(fmt.Sprintf("the login lacks AlterConfigs on %s, so the source's limits, compaction and "+
			"retention apply during the copy, and can make it fail", target))
		return nil
	}
	for name, value := range openSettings {
		if now, exists := found.all[name]; exists && now != value {
			c.interim[name] = value
		}
	}
	return nil
}

// resume checks that an existing target is the beginning of the source, and moves the spans past its records.
func (c *copier) resume(ctx context.Context, spans []span, read []digest) error {
	conflict := func(what string) error {
		return fmt.Errorf("topic %q %w, and %s; nothing was changed: delete it or choose another name", c.target.topic,
			ErrExists, what)
	}
	if n := len(c.target.layout.leaders); n != len(spans) {
		return conflict(fmt.Sprintf("its number of ranges is %d, not %d", n, len(spans)))
	}
	found, err := c.target.awaitSettings(ctx)
	if err != nil {
		return err
	}
	if !maps.Equal(found.own, c.final) && !maps.Equal(found.own, c.interim) {
		return conflict(fmt.Sprintf("its settings differ from those of %s (see vtopctl topic describe)", c.source.topic))
	}
	existing, err := c.target.digestAll(ctx)
	if err != nil {
		return err
	}
	if err := c.source.digestFirst(ctx, spans, existing, read); err != nil {
		return err
	}
	for index := range read {
		if read[index] != existing[index] {
			return conflict(fmt.Sprintf("the records of its range %d are not the first ones of %s/%[1]d", index,
				c.source.topic))
		}
		c.result.Existing += read[index].records
	}
	if maps.Equal(found.own, c.interim) {
		return nil
	}
	return c.target.configure(ctx, c.interim)
}

// transfer writes the records of the spans to the target, and adds them to the digests.
func (c *copier) transfer(ctx context.Context, spans []span, read []digest) error {
	q, w := newQueue(), c.target.newWriter(ctx, c.target.layout, func(it *item) string {
		return fmt.Sprintf("offset %d of %s/%d", it.Offset, c.source.topic, it.index)
	})
	var reader sync.WaitGroup
	defer reader.Wait()
	readCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	reader.Go(func() {
		q.close(cmp.Or(c.source.read(readCtx, spans, false, func(s *scan, r *Record) error {
			read[r.Partition].add(r)
			it := itemOf(r)
			it.Key, it.Value, it.codec, it.squeeze = bytes.Clone(r.Key), bytes.Clone(r.Value), s.decoder.codec, true
			for i, h := range it.Headers {
				it.Headers[i].Value = bytes.Clone(h.Value)
			}
			return q.add(it)
		}), io.EOF))
	})
	err := w.drain(ctx, q)
	c.result.Records, c.result.Bytes = w.result.Records, w.result.Bytes
	return err
}

// finish compares the target with what was read from the source, and gives it its settings.
func (c *copier) finish(ctx context.Context, spans []span, read []digest) error {
	written, err := c.target.digestAll(ctx)
	if err != nil {
		return err
	}
	for index := range read {
		if read[index] != written[index] {
			return fmt.Errorf("%w: the %s of %s/%d %s not the %d of %s/%[4]d; if another client has written to it, "+
				"stop that client, then delete the copy and try again", ErrDiffers,
				phrase.Counted(written[index].records, "record"), c.target.topic, index,
				phrase.Plural(written[index].records, "is", "are"), read[index].records, c.source.topic)
		}
	}
	now, err := c.source.everything(ctx)
	if err == nil && !maps.Equal(c.interim, c.final) {
		err = c.target.configure(ctx, c.final)
	}
	if err != nil {
		return err
	}
	c.result.Verified = true
	for i, sp := range spans {
		if c.result.Newer += now[i].count(sp.stop, now[i].end); sp.held {
			err = fmt.Errorf("the copy is incomplete: an open transaction has held back %s/%d from offset %d on; run the "+
				"command again when it has ended (see vtopctl txn list)", c.source.topic, sp.index, sp.stable)
		}
	}
	return err
}
