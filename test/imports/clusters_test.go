//go:build cluster

package imports

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// ranges is the number of ranges of most topics.
const ranges = 3

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// kafkaSide is a cluster as its Kafka clients see it.
type kafkaSide struct {
	t     testing.TB
	seeds []string
	login []kgo.Opt
	admin *kadm.Client
	// replicas is that of new topics. Kafka has a default for it only since 2.4.
	replicas int16
}

func connect(t testing.TB, seeds []string, login ...kgo.Opt) *kafkaSide {
	k := &kafkaSide{t: t, seeds: seeds, login: login, replicas: -1}
	k.admin = kadm.NewClient(k.client(kgo.MetadataMinAge(10 * time.Millisecond)))
	return k
}

func (k *kafkaSide) address() string { return strings.Join(k.seeds, ",") }

func (k *kafkaSide) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(k.login, options,
		[]kgo.Opt{kgo.SeedBrokers(k.seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner())})...)
	must(k.t, err)
	k.t.Cleanup(client.Close)
	return client
}

// create takes settings as NAME=VALUE, and waits for the leaders.
func (k *kafkaSide) create(topic string, count int32, settings ...string) {
	k.t.Helper()
	config := map[string]*string{}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		config[name] = &value
	}
	_, err := k.admin.CreateTopic(k.t.Context(), count, k.replicas, config, topic)
	must(k.t, err)
	k.offsets(k.admin.ListEndOffsets, topic)
}

// offsets returns one for each range.
func (k *kafkaSide) offsets(list func(context.Context, ...string) (kadm.ListedOffsets, error),
	topic string) (out []int64) {
	k.t.Helper()
	harness.Eventually(k.t, time.Minute, "the offsets of "+topic, func() error {
		listed, err := list(k.t.Context(), topic)
		if err = cmp.Or(err, listed.Error()); err == nil {
			out = make([]int64, len(listed[topic]))
			listed.Each(func(o kadm.ListedOffset) { out[o.Partition] = o.Offset })
		}
		return err
	})
	return out
}

func (k *kafkaSide) ends(topic string) []int64   { return k.offsets(k.admin.ListEndOffsets, topic) }
func (k *kafkaSide) starts(topic string) []int64 { return k.offsets(k.admin.ListStartOffsets, topic) }

func (k *kafkaSide) trim(topic string, index int32, before int64) error {
	deleted, err := k.admin.DeleteRecords(k.t.Context(),
		kadm.OffsetsList{{Topic: topic, Partition: index, At: before}}.Offsets())
	return cmp.Or(err, deleted.Error())
}

// write appends one batch to range 0, without compression.
func (k *kafkaSide) write(topic string, values ...string) {
	k.t.Helper()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, record(topic, 0, "key-"+v, v))
	}
	client := k.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	must(k.t, client.ProduceSync(k.t.Context(), records...).FirstErr())
}

func record(topic string, index int32, key, value string) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: index, Key: []byte(key), Value: []byte(value),
		Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, len(value))}}}
}

// target is the cluster that imports.
type target struct {
	*harness.Cluster
	*kafkaSide
	logins string
}

func startTarget(t testing.TB, nodes int, flags ...string) *target {
	logins := t.TempDir()
	c := harness.Start(t, harness.Options{Nodes: nodes, Flags: append(flags, "--import-logins", logins)})
	return &target{c, connect(t, c.Bootstrap()), logins}
}

// saveLogin returns the path of the file.
func (c *target) saveLogin(name string, lines ...string) string {
	path := filepath.Join(c.logins, name+".toml")
	must(c.T, os.WriteFile(path+".new", []byte(strings.Join(lines, "\n")), 0o600))
	must(c.T, os.Rename(path+".new", path))
	return path
}

// try runs a command line of vtopctl, and compares its exit code and its output.
func (c *target) try(line string, code int, want ...string) error {
	stdout, stderr, got := c.Running()[0].Ctl(strings.Fields(line)...)
	text := strings.Join(strings.Fields(stdout+stderr), " ")
	if got != code || slices.ContainsFunc(want, func(part string) bool { return !strings.Contains(text, part) }) {
		return fmt.Errorf("vtopctl %s ended with %d, want %d and %q:\n%s%s", line, got, code, want, stdout, stderr)
	}
	c.T.Logf("$ vtopctl %s\n%s%s", line, stdout, stderr)
	return nil
}

func (c *target) ctl(line string, code int, want ...string) {
	c.T.Helper()
	must(c.T, c.try(line, code, want...))
}

func (c *target) ctlSoon(line string, code int, want ...string) {
	c.T.Helper()
	c.Eventually(time.Minute, "vtopctl", func() error { return c.try(line, code, want...) })
}

// awaitOffsets waits until the result of ends or starts is as expected.
func (c *target) awaitOffsets(of func(string) []int64, topic string, want ...int64) {
	c.T.Helper()
	c.Eventually(time.Minute, "the offsets of "+topic, func() error {
		if got := of(topic); !slices.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}
