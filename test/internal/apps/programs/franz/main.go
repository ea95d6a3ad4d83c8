// Command franz is the application of package apps on franz-go. That package describes its arguments and its output.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const noRange = -1

var (
	settings = map[string]string{}
	ranges   []int32
	ctx      = context.Background()
)

func main() {
	for _, arg := range os.Args[1:] {
		name, value, _ := strings.Cut(arg, "=")
		settings[name] = value
	}
	for index := range strings.FieldsSeq(settings["ranges"]) {
		ranges = append(ranges, int32(must(strconv.Atoi(index))))
	}
	go produce()
	consume()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func on(setting string) bool { return settings[setting] == "true" }

func now() int64 { return time.Now().UnixMicro() }

// note ends the program with SIGPIPE once the test has ended.
func note(kind string, start int64, index int32, err error) {
	fmt.Println(kind, start, now(), index, strings.ReplaceAll(fmt.Sprint(err), "\n", "; "))
}

// noteResult notes one kind of event for a success, and another for an error.
func noteResult(success, failure string, start int64, index int32, err error) {
	if err != nil {
		success = failure
	}
	note(success, start, index, err)
}

func connect(role string, options ...kgo.Opt) *kgo.Client {
	if on("debug") {
		prefix := func() string { return time.Now().Format("15:04:05.000 ") + role + " " }
		options = append(options, kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelDebug, prefix)))
	}
	if on("impatient-" + role) {
		options = append(options, kgo.RequestTimeoutOverhead(2*time.Second), kgo.ProduceRequestTimeout(3*time.Second),
			kgo.FetchMaxWait(3*time.Second), kgo.DialTimeout(2*time.Second))
	}
	if settings["user"] != "" {
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(settings["ca"])))
		options = append(options, kgo.DialTLSConfig(config),
			kgo.SASL(scram.Auth{User: settings["user"], Pass: settings["password"]}.AsSha512Mechanism()))
	}
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(settings["servers"], ",")...))...))
}

func produce() {
	options := []kgo.Opt{kgo.DefaultProduceTopic(settings["topic"])}
	if settings["idempotence"] == "false" {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if len(ranges) > 0 {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	if id := settings["transaction"]; id != "" {
		options = append(options, kgo.TransactionalID(id))
	}
	p := producer{client: connect("writer", options...), due: time.Now(),
		interval: time.Second / time.Duration(must(strconv.Atoi(settings["rate"])))}
	for {
		if settings["transaction"] != "" {
			p.transact()
		} else {
			p.send(func(start int64, index int32, err error) { noteResult("ack", "failed", start, index, err) })
		}
	}
}

type producer struct {
	client   *kgo.Client
	interval time.Duration
	due      time.Time
	last     int64
	sent     int
}

// send waits until the next record is due, and sends it.
func (p *producer) send(done func(start int64, index int32, err error)) {
	time.Sleep(time.Until(p.due))
	start := max(now(), p.last+1)
	p.due, p.last, p.sent = p.due.Add(p.interval), start, p.sent+1
	record := kgo.KeyStringRecord(fmt.Sprint(start), fmt.Sprint(start))
	if len(ranges) > 0 {
		record.Partition = ranges[p.sent%len(ranges)]
	}
	note("sent", start, noRange, nil)
	p.client.Produce(ctx, record, func(r *kgo.Record, err error) { done(start, r.Partition, err) })
}

func (p *producer) transact() {
	if err := p.client.BeginTransaction(); err != nil {
		log.Fatal(err)
	}
	var mu sync.Mutex
	var failure error
	records := map[int64]int32{}
	for began := time.Now(); time.Since(began) < 100*time.Millisecond; {
		p.send(func(start int64, index int32, err error) {
			mu.Lock()
			defer mu.Unlock()
			if records[start] = index; err != nil {
				failure = err
			}
		})
	}
	committing := now()
	err := p.client.Flush(ctx)
	mu.Lock()
	defer mu.Unlock()
	if err = errors.Join(err, failure); err == nil {
		err = p.client.EndTransaction(ctx, kgo.TryCommit)
	}
	noteResult("commit", "error", committing, noRange, err)
	for start, index := range records {
		noteResult("ack", "failed", start, index, err)
	}
	if err != nil {
		if err := p.client.EndTransaction(ctx, kgo.TryAbort); err != nil {
			log.Fatal(err)
		}
	}
}

func consumerOptions() (options []kgo.Opt) {
	topic := settings["topic"]
	if settings["transaction"] != "" {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if len(ranges) > 0 {
		starts := map[int32]kgo.Offset{}
		for _, index := range ranges {
			starts[index] = kgo.NewOffset().AtStart()
		}
		return append(options, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts}))
	}
	if options = append(options, kgo.ConsumeTopics(topic)); on("queue") {
		return append(options, shareGroup(settings["group"])...)
	}
	if on("new-protocol") {
		options = append(options, newProtocol())
	}
	return append(options, kgo.ConsumerGroup(settings["group"]), kgo.AutoCommitCallback(noteAutomaticCommit),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			note("rebalance", now(), noRange, nil)
		}))
}

func noteAutomaticCommit(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
	if err == nil {
		for _, topic := range resp.Topics {
			for _, r := range topic.Partitions {
				if r.ErrorCode != 0 {
					err = kerr.ErrorForCode(r.ErrorCode)
				}
			}
		}
	}
	if err != nil && !errors.Is(err, context.Canceled) { // a later commit cancels an earlier one
		note("warning", now(), noRange, fmt.Errorf("automatic commit: %w", err))
	}
}

func consume() {
	client := connect("reader", consumerOptions()...)
	for committed := now(); ; {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, index int32, err error) { note("error", now(), index, err) })
		fetches.EachRecord(func(r *kgo.Record) {
			if start, err := strconv.ParseInt(string(r.Value), 10, 64); err == nil {
				note("got", start, r.Partition, nil)
			}
		})
		if on("blocking-commit") && now()-committed >= time.Second.Microseconds() {
			committed = now()
			noteResult("commit", "error", committed, noRange, client.CommitUncommittedOffsets(ctx))
		}
	}
}
