package main

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"

	"github.com/vtop-log/vtop/test/clients/programs/go/program"
)

func (c client) Transact(ctx context.Context, cmd program.Command, _ *program.Out) error {
	cfg := producerConfig(true)
	cfg.Producer.Transaction.ID = cmd.TransactionalID
	p, err := sarama.NewSyncProducer(c.seeds, cfg)
	if err != nil {
		return err
	}
	defer p.Close()
	for _, t := range program.Transactions(ctx, cmd) {
		if err := p.BeginTxn(); err != nil {
			return err
		}
		if cmd.Source != "" {
			if t.Values, err = c.readSource(ctx, cmd, p); err != nil {
				return err
			}
		}
		var messages []*sarama.ProducerMessage
		for _, value := range t.Values {
			messages = append(messages, &sarama.ProducerMessage{Topic: cmd.Topic, Value: sarama.ByteEncoder(value)})
		}
		if err := p.SendMessages(messages); err != nil {
			return err
		}
		end := p.AbortTxn
		if <-t.MayEnd; t.Commit {
			end = p.CommitTxn
		}
		if err := end(); err != nil {
			return err
		}
	}
	return nil
}

// readSource reads the values as a member of the group, and adds the offset to the transaction. sarama sends it only
// as part of a commit.
func (c client) readSource(ctx context.Context, cmd program.Command, p sarama.SyncProducer) ([][]byte, error) {
	cfg := config()
	cfg.Consumer.Offsets.Initial, cfg.Consumer.Offsets.AutoCommit.Enable = sarama.OffsetOldest, false
	cfg.Consumer.Group.Session.Timeout, cfg.Consumer.Group.Heartbeat.Interval = 6*time.Second, time.Second
	group, err := sarama.NewConsumerGroup(c.seeds, cmd.Group, cfg)
	if err != nil {
		return nil, err
	}
	defer group.Close()
	h := &collector{count: cmd.Count}
	if err := group.Consume(ctx, []string{cmd.Source}, h); err != nil || len(h.values) < cmd.Count {
		return nil, errors.Join(errors.New("the session has ended early"), err)
	}
	return h.values, p.AddMessageToTxn(h.last, cmd.Group, nil)
}

// collector ends its session after count messages.
type collector struct {
	handler
	count  int
	values [][]byte
	last   *sarama.ConsumerMessage
}

func (h *collector) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for h.last = range claim.Messages() {
		if h.values = append(h.values, h.last.Value); len(h.values) == h.count {
			break
		}
	}
	return nil
}
