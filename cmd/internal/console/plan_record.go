package console

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// checkWrite is the dry run of a record.
func (s *Server) checkWrite(ctx context.Context, r *records.Record) error {
	if r.Topic == audit.Topic {
		return invalid("topic %s is read-only: only the nodes write the audit trail", r.Topic)
	}
	cluster, err := s.kafka()
	if err != nil {
		return err
	}
	return s.explain(records.Check(ctx, cluster, r))
}

// producing returns the apply of a plan that writes one record.
func (s *Server) producing(to adminapi.RangeRequest, in records.Input,
	data []byte) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		cluster, err := s.kafka()
		if err != nil {
			return "", err
		}
		done, err := records.Produce(ctx, cluster, records.Target{Topic: to.Topic, Range: to.Range},
			in.Open(bytes.NewReader(data)), records.Observer{})
		if len(done.Ranges) > 0 { // an open transaction of another producer must not hide the record
			w := done.Ranges[0]
			return link("/record", "topic", to.Topic, "range", w.Range, "offset", w.First, "uncommitted", "on"), nil
		} else if err != nil && done.Unconfirmed > 0 {
			err = fmt.Errorf("%w; the record is possibly written: look for it before you try again", err)
		}
		return "", s.explain(cmp.Or(err, errors.New("no record was written")))
	}
}

func (s *Server) planProduce(ctx context.Context, form url.Values) (*plan, error) {
	to, err := rangeOf(form)
	if err != nil {
		return nil, err
	}
	in, flags := records.Input{Format: records.Raw}, []string{"key", form.Get("key")}
	if key := form.Get("key"); key != "" {
		in.Key = []byte(key)
	}
	p := &plan{}
	for _, text := range linesOf(form.Get("headers")) {
		h, warning, err := records.ParseHeader(text)
		if err != nil || h.Value == nil {
			return nil, invalid("header %q: want NAME=VALUE", text)
		}
		if warning != "" {
			p.say("A header %s.", warning)
		}
		in.Headers, flags = append(in.Headers, h), append(flags, "header", text)
	}
	value := strings.ReplaceAll(form.Get("value"), "\r\n", "\n") // browsers send every line end as CRLF
	if err := s.checkWrite(ctx, &records.Record{Topic: to.Topic, Partition: to.Range, Offset: -1, Key: in.Key,
		Value: []byte(value), Headers: in.Headers}); err != nil {
		return nil, err
	}
	if p.apply = s.producing(to, in, []byte(value)); !strings.Contains(value, "\x00") {
		p.Command = s.command("topic produce --value="+display.ShellWord(value), []string{rangeArg(to)}, flags...)
	}
	p.say("One record with a value of %s is written to %s.", display.Size(int64(len(value))), rangeArg(to))
	return p, nil
}

func (s *Server) planResend(ctx context.Context, form url.Values) (*plan, error) {
	found, err := s.readRecord(ctx, form)
	if err == nil {
		err = s.checkWrite(ctx, found)
	}
	if err != nil {
		return nil, err
	}
	to := adminapi.RangeRequest{Topic: found.Topic, Range: found.Partition}
	flags := []string{"from", strconv.FormatInt(found.Offset, 10), "num", "1", "output", "json"}
	if form.Get("uncommitted") != "" {
		flags = append(flags, "isolation-level", "read_uncommitted")
	}
	p := &plan{apply: s.producing(to, records.Input{Format: records.JSON}, records.AppendJSON(nil, found)),
		Command: s.command("topic consume", []string{rangeArg(to)}, flags...) + " | " +
			s.command("topic produce", []string{rangeArg(to)})}
	p.say("The record at offset %d is appended to %s again, with the same key, value and headers. It keeps its "+
		"timestamp, unless the topic has message.timestamp.type=LogAppendTime.", found.Offset, rangeArg(to))
	hidden, err := s.hidden(ctx, form, found)
	if hidden {
		p.say("%s They will get the copy.", hiddenText)
		p.Confirm = found.Topic
	}
	return p, err
}
