// Mover has the applications of test/imports/apps_test.go on franz-go and sarama. Its first argument is the library.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

type app struct {
	servers     []string
	topic, name string
}

func main() {
	running, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	a := app{strings.Split(os.Args[3], ","), os.Args[4], os.Args[5]}
	run := map[string]func(context.Context) error{
		"franz-go produce": a.produceFranz, "franz-go consume": a.consumeFranz,
		"sarama produce": a.produceSarama, "sarama consume": a.consumeSarama,
	}[os.Args[1]+" "+os.Args[2]]
	if err := run(running); err != nil {
		log.Fatal(err)
	}
}

func report(kind, value string, err error) {
	if err == nil {
		fmt.Println(kind, value)
	} else if !errors.Is(err, context.Canceled) {
		fmt.Println("error", err)
	}
}

func (a app) eachValue(running context.Context, send func(value string)) {
	for i := 0; running.Err() == nil; i++ {
		value := fmt.Sprint(a.name, "-", i)
		report("sent", value, nil)
		send(value)
		time.Sleep(5 * time.Millisecond)
	}
}

func (a app) produceFranz(running context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(a.servers...), kgo.DefaultProduceTopic(a.topic))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx := context.WithoutCancel(running)
	a.eachValue(running, func(value string) {
		client.Produce(ctx, kgo.KeyStringRecord(value, value), func(_ *kgo.Record, err error) { report("ack", value, err) })
	})
	return client.Flush(ctx)
}

func (a app) consumeFranz(running context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(a.servers...), kgo.ConsumeTopics(a.topic), kgo.ConsumerGroup(a.name))
	if err != nil {
		return err
	}
	defer client.Close()
	for running.Err() == nil {
		fetches := client.PollFetches(running)
		fetches.EachError(func(_ string, _ int32, err error) { report("", "", err) })
		fetches.EachRecord(func(r *kgo.Record) { report("got", string(r.Value), nil) })
	}
	return client.CommitUncommittedOffsets(context.WithoutCancel(running))
}

func (a app) produceSarama(running context.Context) error {
	producer, err := sarama.NewSyncProducer(a.servers, nil)
	if err != nil {
		return err
	}
	a.eachValue(running, func(value string) {
		text := sarama.StringEncoder(value)
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: a.topic, Key: text, Value: text})
		report("ack", value, err)
	})
	return producer.Close()
}

func (a app) consumeSarama(running context.Context) error {
	group, err := sarama.NewConsumerGroup(a.servers, a.name, nil)
	if err != nil {
		return err
	}
	for running.Err() == nil {
		if err := group.Consume(running, []string{a.topic}, a); err != nil {
			report("", "", err)
		}
	}
	return group.Close()
}

func (app) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (app) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (app) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		report("got", string(message.Value), nil)
		session.MarkMessage(message, "")
	}
	return nil
}
