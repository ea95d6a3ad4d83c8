package console

import (
	"bytes"
	"context"
	"net/url"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// letterIn returns what a record says as a dead letter, or else nil.
func letterIn(r *records.Record) *queues.Letter {
	if !strings.HasPrefix(r.Topic, share.LetterTopicPrefix) {
		return nil
	}
	headers := make([]batch.Header, min(len(r.Headers), maxHeaders))
	for i := range headers {
		headers[i] = batch.Header(r.Headers[i])
	}
	if l, ok := queues.ParseLetter(headers); ok {
		return &l
	}
	return nil
}

// otherTopic warns if a letter was written about an earlier topic with the name of t. Otherwise it is empty.
func otherTopic(l *queues.Letter, t *adminapi.TopicDetail) string {
	if l.TopicID == "" || l.TopicID == t.ID {
		return ""
	}
	return "Topic " + l.Topic + " has another id than when the letter was written. Unless it was restored or imported, " +
		"it has another record at that offset."
}

// planRedeliver appends the record that a dead letter names to its range again. If that record is gone, the letter's
// copy takes its place.
func (pl *planner) planRedeliver(ctx context.Context, form url.Values) (*plan, error) {
	var dead *records.Record
	if err := pl.client.readRecord(ctx, form, func(r *records.Record) (err error) {
		dead, err = pl.shell.cloneToResend(r, form)
		return err
	}); err != nil {
		return nil, err
	}
	l := letterIn(dead)
	if l == nil {
		return nil, invalid("the record at offset %d of %s is not a dead letter", dead.Offset,
			display.RangeName(dead.Topic, dead.Partition))
	}
	source := url.Values{"topic": {l.Topic}, "range": {strconv.Itoa(int(l.Range))},
		"offset": {strconv.FormatInt(int64(l.Offset), 10)}, "uncommitted": {"on"}}
	t, err := pl.source.topicOf(source)
	if err != nil {
		return nil, err
	}
	original, err := pl.recordToResend(ctx, source)
	if err != nil && !fleet.HasCode(err, adminapi.CodeNotFound) {
		return nil, err
	}
	var p *plan
	hasCopy := dead.Key != nil || dead.Value != nil
	switch {
	case err == nil && (!hasCopy || bytes.Equal(dead.Key, original.Key) && bytes.Equal(dead.Value, original.Value)):
		p, err = pl.planResendOf(ctx, original, source)
		doubt := otherTopic(l, t)
		if doubt == "" && original.Timestamp.After(dead.Timestamp) {
			doubt = "That record is newer than the letter. If " + l.Topic + " was restored since, it is another one."
		}
		if err == nil && !hasCopy && doubt != "" {
			p.say("%s", doubt)
			p.Confirm = l.Topic
		}
	case hasCopy:
		p, err = pl.planCopy(ctx, dead, l, t)
	default:
		err = invalid("%s no longer has a record at offset %d, and the letter has no copy of it: look for it in a backup",
			display.RangeName(l.Topic, l.Range), l.Offset)
	}
	if err == nil {
		p.say("Every group that reads %s gets it, not only %s. The letter stays in %s.", l.Topic, l.Group, dead.Topic)
	}
	return p, err
}

// planCopy appends the key and the value of a letter to the range of its record.
func (pl *planner) planCopy(ctx context.Context, dead *records.Record, l *queues.Letter,
	t *adminapi.TopicDetail) (*plan, error) {
	again := &records.Record{Topic: l.Topic, Partition: l.Range, Offset: dead.Offset, Key: dead.Key, Value: dead.Value,
		Timestamp: dead.Timestamp}
	p, err := pl.client.planAppend(ctx, again, t)
	if err != nil {
		return nil, err
	}
	name := display.RangeName(l.Topic, l.Range)
	p.Basis = "copy"
	p.Command = pl.shell.command("topic consume", []string{display.RangeName(dead.Topic, dead.Partition)}, "from",
		strconv.FormatInt(dead.Offset, 10), "num", "1", "output", "json") + " | jq -c 'del(.headers)' | " +
		pl.shell.command("topic produce", []string{name})
	p.say("%s no longer has the record at offset %d. The letter's copy of its key and value is appended instead, without "+
		"the record's headers.", name, l.Offset)
	if again.Key != nil && display.OrUnknown(t.Usage).Compacted {
		err = pl.client.sayReplaced(ctx, p, again)
	}
	return p, err
}
