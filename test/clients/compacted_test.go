//go:build cluster

package clients

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/batch"
)

// readCompacted reads a log that has every kind of gap. Compaction leaves an empty batch for an epoch without
// survivors, so the leader changes between the parts.
func readCompacted(x *cell) error {
	if _, ok := x.target.(vtop); !ok {
		return notHere("the scenario needs a server that closes the segments of an idle topic")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*stepTimeout)
	defer cancel()
	l := &keyedLog{sameTopic: sameTopic{server: &server{ctx: ctx, kgo: x.kgo, admin: x.admin}, t: x.t, topic: x.topic}}
	l.login = loginTo(x.target, adminUser)
	l.must(x.makeTopic(1))
	l.write(batch.CodecNone, "---")
	l.must(x.target.move(x.topic))
	for codec := range batch.CodecZstd + 1 {
		l.write(codec, "-k--kk-")
		l.write(codec, "---")
	}
	l.must(x.target.move(x.topic))
	l.write(batch.CodecGzip, "--x")
	l.set(map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "0", "max.compaction.lag.ms": "100"})
	// The tombstone stays until a record follows it. That record stays in a segment of its own.
	l.until(func() error { return l.hasRecords(len(l.kept) + 1) })
	l.set(map[string]string{"max.compaction.lag.ms": "86400000"})
	l.write(batch.CodecNone, "k")
	l.until(func() error { return l.hasRecords(len(l.kept)) })

	p, err := x.program()
	if err != nil {
		return err
	}
	op, err := p.call(command{Op: "consume", Topic: x.topic, Count: len(l.kept)}, stepTimeout)
	if err != nil {
		return err
	}
	var got []int64
	for _, r := range op.got() {
		if got = append(got, r.offset); r.value != value(int(r.offset)) {
			return fmt.Errorf("offset %d has the value %.20q", r.offset, r.value)
		}
	}
	if !slices.Equal(got, l.kept) {
		return fmt.Errorf("got the offsets %v, want %v", got, l.kept)
	}
	return p.quit()
}

// keyedLog writes to range 0, and knows the offsets that compaction must keep.
type keyedLog struct {
	sameTopic
	end  int64
	kept []int64
}

// write sends one batch. In the pattern, k is a record with a unique key, - is a record with the shared key, and x is
// the tombstone of the shared key.
func (l *keyedLog) write(codec batch.Codec, pattern string) {
	var records []batch.Record
	for _, kind := range pattern {
		r := batch.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("shared"), Value: []byte(value(int(l.end)))}
		switch kind {
		case 'k':
			r.Key, l.kept = strconv.AppendInt(nil, l.end, 10), append(l.kept, l.end)
		case 'x':
			r.Value = nil
		}
		records = append(records, r)
		l.end++
	}
	l.must(l.produce(codec, records...))
}

func (l *keyedLog) set(settings map[string]string) {
	var changes []kadm.AlterConfig
	for key, value := range settings {
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	rs, err := l.admin.AlterTopicConfigs(l.ctx, changes, l.topic)
	l.must(err)
	l.must(rs[0].Err)
}

// hasRecords checks the number of records that are left.
func (l *keyedLog) hasRecords(want int) error {
	left := 0
	for at := int64(0); at < l.end; {
		p := l.fetch(l.leader(), "", at)
		if len(p.RecordBatches) == 0 {
			return fmt.Errorf("no batch at offset %d: code %d", at, p.ErrorCode)
		}
		for b, err := range batch.All(p.RecordBatches) {
			l.must(err)
			left, at = left+int(b.Count()), int64(b.LastOffset())+1
		}
	}
	if left != want {
		return fmt.Errorf("%d records are left, want %d", left, want)
	}
	return nil
}
