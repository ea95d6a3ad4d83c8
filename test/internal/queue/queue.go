// Package queue lets tests work as the member of a share group, on vtop or on Apache Kafka.
package queue

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Group is the id of the share group.
const Group = "workers"

// Configure changes settings of the group, which are given as NAME=VALUE.
func Configure(t testing.TB, cl *kgo.Client, settings ...string) {
	t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: Group}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp, err := req.RequestWith(t.Context(), cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("set %v: %v", settings, err)
	}
}

// Work runs a member until it has got the value last. It releases the values in unfinished, and accepts the others. It
// returns the values in the order of their first delivery, and separated by spaces.
func Work(t testing.TB, seeds []string, topic, last string, unfinished ...string) string {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ShareGroup(Group), kgo.ConsumeTopics(topic),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var got []string
	for !slices.Contains(got, last) {
		fetches := cl.PollFetches(ctx)
		for r := range fetches.RecordsAll() {
			if value := string(r.Value); !slices.Contains(got, value) {
				got = append(got, value)
			}
			if slices.Contains(unfinished, string(r.Value)) {
				r.Ack(kgo.AckRelease)
			} else {
				r.Ack(kgo.AckAccept)
			}
		}
		if err := cmp.Or(ctx.Err(), cl.FlushAcks(ctx)); err != nil {
			t.Fatalf("the group has got %q, but not %q: %v", got, last, err)
		}
	}
	return strings.Join(got, " ")
}

// Settings returns all settings of the group.
func Settings(ctx context.Context, cl *kgo.Client) (map[string]string, error) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: Group}}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	for _, c := range resp.Resources[0].Configs {
		all[c.Name] = *c.Value
	}
	return all, kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}
