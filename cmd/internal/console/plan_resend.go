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
)

// maxResend limits a record that is sent again. That needs several copies of it, so such changes also take turns.
const maxResend = topicconfig.MaxBatchBytes

func (s *Server) planResend(ctx context.Context, form url.Values) (*plan, error) {
	var found *records.Record
	err := s.readRecord(ctx, form, func(r *records.Record) error {
		if size := records.SizeOf(r); size > maxResend {
			return invalid("the record has %s, and the console sends at most %s: run %s", display.Size(int64(size)),
				display.Size(maxResend), s.resendCommand(r, form))
		}
		found = records.Clone(r)
		return nil
	})
	if err == nil {
		err = s.checkWrite(ctx, found)
	}
	if err != nil {
		return nil, err
	}
	t, err := s.topicOf(form)
	if err != nil {
		return nil, err
	}
	p := &plan{Subject: t.ID, Command: s.resendCommand(found, form), apply: func(ctx context.Context) (string, error) {
		cluster, err := s.kafka()
		if err != nil {
			return "", err
		}
		return s.written(records.Resend(ctx, cluster, found))
	}}
	p.say("The record at offset %d is appended to %s again, with the same key, value and headers. It keeps its "+
		"timestamp, unless the topic has message.timestamp.type=LogAppendTime.", found.Offset,
		display.RangeName(found.Topic, found.Partition))
	hidden, err := s.hidden(ctx, form, found.Attrs.IsTransactional())
	if hidden {
		p.say("%s They will get the copy.", hiddenText)
		p.Confirm = found.Topic
	}
	if err == nil && found.Key != nil && display.OrUnknown(t.Usage).Compacted {
		err = s.sayReplaced(ctx, p, found)
	}
	return p, err
}

func (s *Server) resendCommand(r *records.Record, form url.Values) string {
	name := []string{display.RangeName(r.Topic, r.Partition)}
	flags := []string{"from", strconv.FormatInt(r.Offset, 10), "num", "1", "output", "json"}
	if form.Get("uncommitted") != "" {
		flags = append(flags, "isolation-level", "read_uncommitted")
	}
	return s.command("topic consume", name, flags...) + " | " + s.command("topic produce", name)
}

// sayReplaced shows the present value of a key in a compacted topic, if sending a record again changes it.
func (s *Server) sayReplaced(ctx context.Context, p *plan, again *records.Record) error {
	var present *records.Place
	var same bool
	_, err := s.consume(ctx, records.Query{Topic: again.Topic, Range: again.Partition, Last: 1, Committed: true,
		Filter: records.Filter{Key: again.Key}}, visitor(func(r *records.Record) error {
		place := records.PlaceOf(r)
		present, same = &place, (r.Value == nil) == (again.Value == nil) && bytes.Equal(r.Value, again.Value)
		return nil
	}), records.Observer{Note: func(text string) { p.quote(text) }})
	switch key := byteform.Show(again.Key); {
	case err != nil:
		return err
	case present == nil:
		p.say("The topic is compacted, and the key %s has no value in this range.", key)
	case same:
		p.say("The topic is compacted, and the key %s has the same value in this range now.", key)
	default:
		p.say("The topic is compacted, so the copy replaces the present value of the key %s.", key)
		p.Table = [][]string{{"Value", "Offset", "Content"}, {"now", count(present.Offset), showValue(*present)},
			{"afterwards", count(again.Offset), showValue(records.PlaceOf(again))}}
		p.Confirm, p.Basis = again.Topic, fmt.Sprint(present.Offset)
	}
	return nil
}
