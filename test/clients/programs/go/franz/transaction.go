package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/clients/programs/go/program"
)

func (c client) Transact(stop context.Context, cmd program.Command, _ *program.Out) error {
	opts := c.options(kgo.TransactionalID(cmd.TransactionalID), kgo.DefaultProduceTopic(cmd.Topic))
	if cmd.Source != "" {
		return copyRecords(stop, cmd, opts)
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx := context.Background()
	for _, t := range program.Transactions(stop, cmd) {
		var records []*kgo.Record
		for _, value := range t.Values {
			records = append(records, kgo.SliceRecord(value))
		}
		if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, records...).FirstErr()); err != nil {
			return err
		}
		<-t.MayEnd
		if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(t.Commit)); err != nil {
			return err
		}
	}
	return nil
}

// copyRecords uses a GroupTransactSession, which sends the offsets only as part of a commit.
func copyRecords(stop context.Context, cmd program.Command, opts []kgo.Opt) error {
	s, err := kgo.NewGroupTransactSession(append(opts, kgo.ConsumeTopics(cmd.Source), kgo.ConsumerGroup(cmd.Group),
		kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second))...)
	if err != nil {
		return err
	}
	defer s.Close()
	ctx, t := context.Background(), program.Transactions(stop, cmd)[0]
	var records []*kgo.Record
	for len(records) < cmd.Count {
		fetches := s.PollFetches(stop)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) { records = append(records, kgo.SliceRecord(r.Value)) })
	}
	if err := errors.Join(s.Begin(), s.ProduceSync(ctx, records...).FirstErr()); err != nil {
		return err
	}
	<-t.MayEnd
	committed, err := s.End(ctx, kgo.TransactionEndTry(t.Commit))
	if err == nil && committed != t.Commit {
		err = errors.New("the session has aborted the transaction")
	}
	return err
}
