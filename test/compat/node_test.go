//go:build cluster

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The functions of this file ask a running node.

// running returns a healthy node of the build. It has the topic orders with a sealed segment, and the group readers
// with one member and a committed offset.
func (b *build) running(t *testing.T) *harness.Node {
	if b.node != nil {
		return b.node
	}
	n := harness.New(b.owner, harness.Options{Nodes: 1, Bin: b.bin, Env: []string{"VTOP_RACK=r1"}}).Nodes[0]
	n.Bare = []string{"--node-id", n.Name, "--data-dir", n.Dir, "--kafka-addr", n.Kafka, "--peer-addr", n.Peer,
		"--gossip-addr", n.Gossip, "--admin-addr", n.Admin}
	n.Start()
	n.WaitReady()
	n.CtlJSON(new(adminapi.Topic), "topic", "create", "orders", "--replicas", "1", "--config", "retention.ms=86400000")
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("orders"),
		kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("readers"), kgo.MetadataMinAge(50*time.Millisecond))
	must(t, err)
	b.owner.Cleanup(client.Close)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, client.ProduceSync(ctx, kgo.StringRecord("one")).FirstErr())
	fetches := client.PollFetches(ctx)
	must(t, fetches.Err())
	must(t, client.CommitRecords(ctx, fetches.Records()...))
	n.CtlJSON(new(adminapi.SealResult), "seal", "orders/0")
	harness.Eventually(t, time.Minute, "a healthy node", func() error {
		status, err := n.Status()
		if err == nil && status.Health != "ok" {
			err = fmt.Errorf("%+v", status.Problems)
		}
		return err
	})
	b.node = n
	return n
}

// request sends a request to the node. Its body is not valid JSON, so that most changes are refused.
func (b *build) request(t *testing.T, method, path string) (status int, body []byte) {
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+b.running(t).Admin+path, strings.NewReader("{"))
	must(t, err)
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	must(t, err)
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	must(t, err)
	return resp.StatusCode, body
}

// paths returns every text in the source of the admin API that may be the path of a route.
func (b *build) paths(t *testing.T) set {
	return matches(b.files(t, "transport/adminapi"), `"(?:[A-Z]+ )?(/[a-z][\w/{}-]*)"`)
}

var parameter = regexp.MustCompile(`{\w+}`)

// routes returns the methods and paths of old that b serves. The parameters name nothing that exists.
func routes(t *testing.T, b, old *build) set {
	out := set{}
	for path := range old.paths(t) {
		for _, method := range []string{"GET", "POST", "PUT", "PATCH", "DELETE"} {
			status, body := b.request(t, method, parameter.ReplaceAllString(path, "999"))
			var refusal adminapi.Error
			known := json.Unmarshal(body, &refusal) == nil && !strings.HasPrefix(refusal.Message, "no such call")
			if status != http.StatusNotFound && status != http.StatusMethodNotAllowed || known {
				out[method+" "+path] = true
			}
		}
	}
	return out
}

// responses returns the JSON fields, with their types, that b returns for the GET routes of old.
func responses(t *testing.T, b, old *build) set {
	out, names := set{}, strings.NewReplacer("{topic}", "orders", "{n}", "0", "{range}", "0", "{node}", "n1")
	reader := harness.DialRaw(t, b.running(t).Kafka)
	for path := range old.paths(t) {
		fetchOrders(t, reader) // a node omits the rates of a range without recent traffic
		status, body := b.request(t, "GET", names.Replace(path)+"?id=readers&topics=orders&index=0&wait_ms=0")
		if status == http.StatusOK {
			out.addJSON("GET "+path+" ", body)
		}
	}
	// Only a node that has just started reports this field, and the nodes differ in age. The function fields covers it.
	maps.DeleteFunc(out, func(field string, _ bool) bool { return strings.Contains(field, ".balancing.settling_ms") })
	return out
}

// fetchOrders reads the record of the topic orders.
func fetchOrders(t *testing.T, reader *harness.Raw) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID = 4, -1
	req.Topics = []kmsg.FetchRequestTopic{
		{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}},
	}
	_, err := reader.Ask(req, time.Minute)
	must(t, err)
}

// randomID matches a key that differs between clusters, such as the id of a topic.
var randomID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// addJSON adds the path and the type of every value in data, if data is JSON.
func (s set) addJSON(path string, data []byte) {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	var value any
	switch {
	case json.Unmarshal(data, &value) != nil || value == nil:
	case json.Unmarshal(data, &object) == nil:
		s[path+" object"] = true
		for name, field := range object {
			s.addJSON(path+"."+randomID.ReplaceAllString(name, "{id}"), field)
		}
	case json.Unmarshal(data, &list) == nil:
		s[path+" list"] = true
		for _, item := range list {
			s.addJSON(path+"[]", item)
		}
	default:
		s[fmt.Sprintf("%s %T", path, value)] = true
	}
}

// commandLines are what a script might run, with success and without. They leave the node as it was.
var commandLines = []string{
	"status", "no-such-command", "status --no-such-flag", "status --tls-cert /absent",
	"node list", "node safe-to-stop n1", "node safe-to-stop absent", "node remove n1", "node drain absent", "node hash",
	"topic list", "topic describe orders", "topic describe absent", "topic create orders", "topic create a/b",
	"topic create spare --replicas 1", "topic delete spare", "topic delete absent",
	"lease list", "lease show orders/0", "lease show orders/9", "lease transfer orders/0 --to absent",
	"group list", "group describe readers", "group describe absent", "group delete readers",
	"segment list orders/0", "segment verify /absent", "seal orders/0 --epoch 999", "scrub",
	"repair orders/0 --node n1", "repair orders/0 --node absent", "repair --node n1 --all", "repair list",
	"repair status 999", "heal status", "range recover orders/0 --from n1 --dry-run", "drill leader-kill",
}

// commandResults returns the exit code and the JSON fields of each of the commandLines.
func commandResults(t *testing.T, b, _ *build) set {
	if b.results == nil {
		b.results = set{}
		for _, line := range commandLines {
			stdout, _, code := b.running(t).Ctl(append(strings.Fields(line), "-o", "json")...)
			b.results[fmt.Sprintf("vtopctl %s: exit %d", line, code)] = true
			if !strings.HasPrefix(line, "topic create") { // the fields depend on how far the new range has come
				b.results.addJSON("vtopctl "+line+": ", []byte(stdout))
			}
		}
		for _, arg := range []string{"--no-such-flag", "--bootstrap-expect=-1", "--config=/absent", "no-such-command"} {
			_, code := b.run(t, nil, "vtopd", arg, "--default-ranges=0")
			b.results[fmt.Sprintf("vtopd %s: exit %d", arg, code)] = true
		}
	}
	return b.results
}

var (
	metricType  = regexp.MustCompile(`(?m)^# TYPE (\w+ \w+)$`)
	metricLine  = regexp.MustCompile(`(?m)^(\w+){(.*)} `)
	metricLabel = regexp.MustCompile(`(\w+)="[^"]*"`)
)

// metrics returns the metrics of the node with their types, and the names of their labels.
func metrics(t *testing.T, b, _ *build) set {
	_, page := b.request(t, "GET", "/metrics")
	out := set{}
	for _, m := range metricType.FindAllSubmatch(page, -1) {
		out[string(m[1])] = true
	}
	for _, m := range metricLine.FindAllSubmatch(page, -1) {
		for _, label := range metricLabel.FindAllSubmatch(m[2], -1) {
			out[fmt.Sprintf("%s{%s}", m[1], label[1])] = true
		}
	}
	return out
}
