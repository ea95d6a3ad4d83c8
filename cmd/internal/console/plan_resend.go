package console

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"strconv"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// maxResend limits a record that is sent again. That needs several copies of it, so such changes also take turns.
const maxResend = topicconfig.MaxBatchBytes

func (pl *planner) planResend(ctx context.Context, form url.Values) (*plan, error) {
	found, err := pl.recordToResend(ctx, form)
	if err != nil {
		return nil, err
	}
	return pl.planResendOf(ctx, found, form)
}

// recordToResend returns a copy of the record that the parameters name.
func (pl *planner) recordToResend(ctx context.Context, params url.Values) (found *records.Record, _ error) {
	err := pl.client.readRecord(ctx, params, func(r *records.Record) (err error) {
		found, err = pl.shell.cloneToResend(r, params)
		return err
	})
	return found, err
}

func (sh shell) cloneToResend(r *records.Record, params url.Values) (*records.Record, error) {
	if size := records.SizeOf(r); size > maxResend {
		return nil, invalid("the record has %s, and the console sends at most %s: run %s", display.Size(int64(size)),
			display.Size(maxResend), sh.resendCommand(r, params))
	}
	return records.Clone(r), nil
}

// planAppend returns a plan without words that appends a record to its range.
func (k *kafkaClient) planAppend(ctx context.Context, r *records.Record, t *adminapi.TopicDetail) (*plan, error) {
	return &plan{Subject: t.ID, apply: func(ctx context.Context) (string, error) {
		cluster, err := k.kafka()
		if err != nil {
			return "", err
		}
		return k.written(records.Resend(ctx, cluster, r))
	}}, k.checkWrite(ctx, r)
}

// planResendOf is planResend for the record that form names.
func (pl *planner) planResendOf(ctx context.Context, found *records.Record, form url.Values) (*plan, error) {
	t, err := pl.source.topicOf(form)
	if err != nil {
		return nil, err
	}
	p, err := pl.client.planAppend(ctx, found, t)
	if err != nil {
		return nil, err
	}
	p.Command = pl.shell.resendCommand(found, form)
	p.say("The record at offset %d is appended to %s again, with the same key, value and headers. It keeps its "+
		"timestamp, unless the topic has message.timestamp.type=LogAppendTime.", found.Offset,
		display.RangeName(found.Topic, found.Partition))
	hidden, err := pl.client.hidden(ctx, form, found.Attrs.IsTransactional())
	if hidden {
		p.say("%s They will get the copy.", hiddenText)
		p.Confirm = found.Topic
	}
	if err == nil && found.Key != nil && display.OrUnknown(t.Usage).Compacted {
		err = pl.client.sayReplaced(ctx, p, found)
	}
	return p, err
}

func (sh shell) resendCommand(r *records.Record, form url.Values) string {
	name := []string{display.RangeName(r.Topic, r.Partition)}
	flags := []string{"from", strconv.FormatInt(r.Offset, 10), "num", "1", "output", "json"}
	if form.Get("uncommitted") != "" {
		flags = append(flags, "isolation-level", "read_uncommitted")
	}
	return sh.command("topic consume", name, flags...) + " | " + sh.command("topic produce", name)
}

// latest returns the latest record of a key in its range, or nil. With held, an open transaction has ended the search.
func (k *kafkaClient) latest(ctx context.Context, of *records.Record,
	committed bool) (found *version, held bool, _ error) {
	done, err := k.consume(ctx, records.Query{Topic: of.Topic, Range: of.Partition, Last: 1, Committed: committed,
		Filter: records.Filter{Key: of.Key}}, visitor(func(r *records.Record) error {
		found = &version{records.PlaceOf(r), (r.Value == nil) == (of.Value == nil) && bytes.Equal(r.Value, of.Value)}
		return nil
	}), records.Observer{})
	return found, done.Held, err
}

// version is a record of a key. same says that it has the value of the record that is sent again.
type version struct {
	records.Place
	same bool
}

// sayReplaced shows the present value of a key in a compacted topic, if sending a record again changes it.
func (k *kafkaClient) sayReplaced(ctx context.Context, p *plan, again *records.Record) error {
	present, held, err := k.latest(ctx, again, true)
	if err == nil && held {
		var newest *version
		newest, _, err = k.latest(ctx, again, false)
		if newest != nil && (present == nil || newest.Offset > present.Offset) {
			p.say("The key has a newer record, which is aborted, or which an open transaction holds back.")
			present, newest.same = newest, false
		}
	}
	switch key := byteform.Show(again.Key); {
	case err != nil:
		return err
	case present == nil:
		p.say("The topic is compacted, and the key %s has no value in this range.", key)
	case present.same:
		p.say("The topic is compacted, and the key %s has the same value in this range now.", key)
	default:
		p.say("The topic is compacted, so the copy replaces the present value of the key %s.", key)
		p.Table = [][]string{{"Value", "Offset", "Content"}, {"now", count(present.Offset), showValue(present.Place)},
			{"afterwards", count(again.Offset), showValue(records.PlaceOf(again))}}
		p.Confirm, p.Basis = again.Topic, fmt.Sprint(present.Offset)
	}
	return k.sayOtherRanges(ctx, p, again)
}

// sayOtherRanges warns if the key has a value in another range too, which may be the newer one.
func (k *kafkaClient) sayOtherRanges(ctx context.Context, p *plan, again *records.Record) error {
	cluster, err := k.kafka()
	if err != nil {
		return err
	}
	found, err := records.LookUpKey(ctx, cluster, records.Target{Topic: again.Topic, Range: again.Partition},
		records.TypedKey{Bytes: again.Key}, true, again.Value == nil)
	if p.sayNotes(found); found.Elsewhere {
		p.say("That value may be newer, and a running consumer gets the copy after it.")
		p.Confirm = again.Topic
	}
	return k.explain(err)
}
