// Kafkago is the test program for kafka-go (github.com/segmentio/kafka-go).
package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl/scram"

	"github.com/vtop-log/vtop/test/clients/programs/go/program"
)

type client struct{ seeds []string }

func main() {
	if user, password, tls := program.Login(); tls != nil {
		mechanism, err := scram.Mechanism(scram.SHA512, user, password)
		if err != nil {
			panic(err)
		}
		transport := kafka.DefaultTransport.(*kafka.Transport) // of Client and Writer
		transport.TLS, transport.SASL = tls, mechanism
		kafka.DefaultDialer.TLS, kafka.DefaultDialer.SASLMechanism = tls, mechanism // of Reader
	}
	program.Main(program.Hello{Client: "kafka-go", Version: program.Version("github.com/segmentio/kafka-go")},
		func(seeds []string) program.Client { return client{seeds} })
}

func (c client) CreateTopic(ctx context.Context, cmd program.Command) error {
	cl := &kafka.Client{Addr: kafka.TCP(c.seeds...)}
	resp, err := cl.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{{
		Topic: cmd.Topic, NumPartitions: cmd.Ranges, ReplicationFactor: cmd.Replicas,
	}}})
	if err != nil {
		return err
	}
	return resp.Errors[cmd.Topic]
}

var codecs = map[string]kafka.Compression{"": 0, "gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4,
	"zstd": kafka.Zstd}

func (c client) Produce(ctx context.Context, cmd program.Command, _ *program.Out) (int, error) {
	if cmd.Idempotent {
		return 0, program.Unsupported("its Writer has no idempotent mode")
	}
	var mu sync.Mutex
	var acked int
	var failed error
	w := &kafka.Writer{
		Addr: kafka.TCP(c.seeds...), Topic: cmd.Topic, RequiredAcks: kafka.RequireAll, Compression: codecs[cmd.Codec],
		BatchTimeout: 10 * time.Millisecond, Async: true,
		// The default of ten tries ends after 7.4 s. The Writer looks for a new leader only every 0 to 6 s, and may ask
		// the dead node first.
		MaxAttempts: 30,
		Completion: func(m []kafka.Message, err error) {
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				acked += len(m)
			} else {
				failed = errors.Join(failed, err)
			}
		},
	}
	var wrong error
	program.Values(ctx, cmd, func(value []byte) {
		if err := w.WriteMessages(context.Background(), kafka.Message{Value: value}); err != nil && wrong == nil {
			wrong = err
		}
	})
	err := w.Close()
	mu.Lock()
	defer mu.Unlock()
	return acked, errors.Join(failed, wrong, err)
}

func (c client) Spread(ctx context.Context, cmd program.Command, out *program.Out) error {
	w := &kafka.Writer{
		Addr: kafka.TCP(c.seeds...), RequiredAcks: kafka.RequireAll, BatchTimeout: 10 * time.Millisecond, Async: true,
		MaxAttempts: 30, // see Produce
		Completion: func(messages []kafka.Message, err error) {
			for _, m := range messages {
				out.Outcome(m.Value, err)
			}
		},
	}
	program.Rounds(ctx, cmd, func(values [][]byte) {
		var messages []kafka.Message
		for i, value := range values {
			messages = append(messages, kafka.Message{Topic: cmd.Topics[i], Value: value})
		}
		if err := w.WriteMessages(context.Background(), messages...); err != nil {
			out.Outcome(nil, err)
		}
	})
	return w.Close()
}

func (c client) reader(topic string) kafka.ReaderConfig {
	return kafka.ReaderConfig{Brokers: c.seeds, Topic: topic, MinBytes: 1, MaxBytes: 1 << 20,
		MaxWait: 500 * time.Millisecond}
}

func (c client) Consume(ctx context.Context, cmd program.Command, out *program.Out) error {
	if cmd.Committed {
		return program.Unsupported("its Reader does not skip the markers of transactions, also on Apache Kafka")
	}
	conn, err := (&kafka.Client{Addr: kafka.TCP(c.seeds...)}).
		Metadata(ctx, &kafka.MetadataRequest{Topics: []string{cmd.Topic}})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	messages := make(chan kafka.Message)
	ended := make(chan error)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, p := range conn.Topics[0].Partitions {
		cfg := c.reader(cmd.Topic)
		cfg.Partition = p.ID
		wg.Go(func() { read(ctx, kafka.NewReader(cfg), messages, ended) })
	}
	for n := 0; cmd.Count == 0 || n < cmd.Count; n++ {
		select {
		case m := <-messages:
			out.Records(program.Read(int32(m.Partition), m.Offset, m.Value))
		case err := <-ended:
			return err
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func read(ctx context.Context, r *kafka.Reader, messages chan<- kafka.Message, ended chan<- error) {
	defer r.Close()
	for {
		m, err := r.ReadMessage(ctx)
		if err != nil {
			select {
			case ended <- err:
			case <-ctx.Done():
			}
			return
		}
		select {
		case messages <- m:
		case <-ctx.Done():
			return
		}
	}
}

func (c client) Group(ctx context.Context, cmd program.Command, out *program.Out) error {
	if cmd.Protocol == "consumer" {
		return program.Unsupported("its Reader speaks the classic protocol only")
	}
	if cmd.Instance != "" {
		return program.Unsupported("its Reader has no static members")
	}
	cfg := c.reader(cmd.Topic)
	cfg.GroupID, cfg.StartOffset = cmd.Group, kafka.FirstOffset
	if cmd.ResetToEnd {
		cfg.StartOffset = kafka.LastOffset
	}
	cfg.SessionTimeout, cfg.HeartbeatInterval = 6*time.Second, time.Second
	// Commit periodically. A synchronous commit retries on the connection to the dead coordinator, and then fails.
	cfg.CommitInterval = 100 * time.Millisecond
	cfg.ErrorLogger = kafka.LoggerFunc(func(format string, args ...any) { out.Warn(format, args...) })
	r := kafka.NewReader(cfg)
	defer r.Close()
	for {
		m, err := r.FetchMessage(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
		out.Records(program.Read(int32(m.Partition), m.Offset, m.Value))
		if err := r.CommitMessages(context.Background(), m); err != nil {
			return fmt.Errorf("commit: %w", err)
		}
	}
}
