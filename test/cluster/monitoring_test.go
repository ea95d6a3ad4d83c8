//go:build cluster

package cluster

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/storm"
	"github.com/vtop-log/vtop/transport/transporttest"
)

const monitoringDir = "../../docs/monitoring"

func TestMonitoring_RulesPassPromtool(t *testing.T) {
	needPrometheus(t)
	for _, args := range [][]string{{"check", "rules", "rules.yml"}, {"test", "rules", "rules_test.yml"}} {
		cmd := exec.Command("promtool", args...)
		cmd.Dir = monitoringDir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", cmd, err, out)
		}
	}
	tests := monitoringFile(t, "rules_test.yml")
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(monitoringFile(t, "rules.yml"), -1) {
		if !strings.Contains(tests, "alertname: "+m[1]+"\n") {
			t.Errorf("alert %s has no test in rules_test.yml", m[1])
		}
	}
}

// Prometheus scrapes a real cluster with the files of docs/monitoring. A consumer falls behind, then catches up.
func TestMonitoring_LagAlertFiresAndClears(t *testing.T) {
	needPrometheus(t)
	c, client := startMonitoredCluster(t)
	p := startPrometheus(t, c)
	p.await(`sum(vtop_ready) == 3`) // the traffic must come after a scrape, or all rates are 0

	ctx, cancel := harness.WithLimit(t.Context(), 5*time.Minute)
	defer cancel()
	// produce spreads the records evenly over the ranges.
	produce := func(n int) {
		records := make([]*kgo.Record, n)
		for i := range records {
			records[i] = &kgo.Record{Topic: "orders", Partition: int32(i % 3), Value: []byte("an order")}
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	consume := func(n int) {
		for n > 0 && ctx.Err() == nil {
			n -= client.PollRecords(ctx, n).NumRecords()
		}
		if err := client.CommitUncommittedOffsets(ctx); err != nil || n > 0 {
			t.Fatalf("%d records were not consumed; commit: %v", n, err)
		}
	}
	const billing = `{group="billing",topic="orders"}`
	produce(3)
	consume(3) // now every range has a committed offset
	produce(12_000)
	consume(500)
	p.await(`vtop_consumer_group_lag_records` + billing + ` == 11500`)
	p.await(`ALERTS{alertname="VtopConsumerLag",alertstate="firing",group="billing",topic="orders"}`)
	p.await(`vtop_consumer_group_topic_members` + billing + ` == 1`)
	p.await(`vtop_consumer_group_state{group="billing",state="Stable"}`)
	p.await(`sum(vtop_topic_produced_records_total{topic="orders"}) >= 12003`)
	p.await(`min(vtop_fsync_seconds_sum) > 0`)

	// vtop_kafka_errors_total has no series before the first error.
	if _, err := client.SeedBrokers()[0].Request(ctx, harness.ProduceRequest("missing", 0, -1, 1)); err != nil {
		t.Fatal(err)
	}
	consume(11_500)
	p.await(`vtop_consumer_group_lag_records` + billing + ` == 0 and on () absent(ALERTS{alertname="VtopConsumerLag"})`)

	for _, query := range dashboardQueries(t) {
		p.await(query)
	}
	// Another group has committed offset 0, and is abandoned.
	var abandoned kadm.Offsets
	abandoned.AddOffset("orders", 0, 0, -1)
	ctl := daily{t: t, c: c}
	ctl.ok(kadm.NewClient(client).CommitAllOffsets(ctx, "abandoned", abandoned))
	ctl.want(0, "", "", "topic alter orders --config retention.ms=1h")
	ctl.want(0, "", "", "topic trim orders/0 --before 1")
	p.await(`ALERTS{alertname="VtopUnreadRecordsDeleted",alertstate="firing",group="abandoned"}`)
	p.await(`ALERTS{alertname="VtopUnreadRecordsExpiring",alertstate="firing",group="abandoned"}`)

	// A share group has series only while it has a backlog.
	_, err := client.Request(ctx, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers",
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "orders",
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 1, StartOffset: 7}}}}})
	ctl.ok(err)
	p.await(`vtop_share_group_oldest_record_offset{group="workers",topic="orders",range="1"} == 7`)

	// So has the client that overloads the metadata.
	createTopic(t, c, "busy", 300, 3)
	s := storm.Start(t, storm.Config{Seeds: c.Bootstrap(), Way: storm.Commits, Name: "nightly-sync", Clients: 1000,
		Topic: "busy", Ranges: 300, Login: &storm.Login{TLS: trusting(t, c)}})
	p.await(`ALERTS{alertname="VtopMetadataBacklog",alertstate="firing",way="commits",user="User:ANONYMOUS"}`)
	s.Stop()

	all := monitoringFile(t, "rules.yml") + monitoringFile(t, "dashboard.json") + monitoringFile(t, "README.md")
	for _, name := range regexp.MustCompile(`\bvtop_\w+`).FindAllString(all, -1) {
		p.await("last_over_time(" + name + "[5m]) or " + name + "_bucket")
	}
	p.checkRulesEvaluate()

	p.await(`sum(vtop_ranges_follower_missing + vtop_ranges_without_leader) == 0`)
	c.Nodes[2].Kill()
	p.await(`ALERTS{alertname="VtopNodeDown",alertstate="firing",instance="` + c.Nodes[2].Admin + `"}`)
	p.await(`ALERTS{alertname="VtopFollowerMissing",alertstate="firing"}`)
}

// startMonitoredCluster starts three nodes with TLS on all ports, so that they export the certificate metrics. The
// client is a member of the group "billing" and consumes the topic "orders".
func startMonitoredCluster(t *testing.T) (*harness.Cluster, *kgo.Client) {
	c := harness.New(t, harness.Options{Nodes: 3, Flags: steady, TLS: true})
	for _, n := range c.Nodes {
		base := filepath.Join(c.CertDir(), n.Name)
		n.Extra = []string{"--kafka-tls-cert", base + ".crt", "--kafka-tls-key", base + ".key"}
		n.Start()
	}
	c.WaitReady()
	createTopic(t, c, "orders", 3, 3)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.DialTLSConfig(trusting(t, c)),
		kgo.WithContext(t.Context()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(time.Second),
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return c, client
}

// trusting returns the TLS settings of a client without a certificate.
func trusting(t *testing.T, c *harness.Cluster) *tls.Config {
	ca, err := os.ReadFile(filepath.Join(c.CertDir(), "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: roots}
}

func needPrometheus(t *testing.T) {
	for _, program := range []string{"prometheus", "promtool"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("install the prometheus package to run this test: %v", err)
		}
	}
}

func monitoringFile(t *testing.T, name string) string {
	b, err := os.ReadFile(filepath.Join(monitoringDir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// dashboardQueries returns the queries of all panels and variables, with Grafana's variables filled in.
func dashboardQueries(t *testing.T) (queries []string) {
	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
		Templating struct {
			List []struct{ Type, Query string }
		}
	}
	text := strings.NewReplacer("$job", "vtop", "$topic", "orders", "$group", "billing", "$__rate_interval", "10m").
		Replace(monitoringFile(t, "dashboard.json"))
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("dashboard.json has %d panels: %v", len(dashboard.Panels), err)
	}
	for _, panel := range dashboard.Panels {
		if panel.Type != "row" && len(panel.Targets) == 0 {
			t.Errorf("panel %q has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	labelValues := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" { // keep only the series that have the label
			queries = append(queries, labelValues.ReplaceAllString(v.Query, "$1 unless on ($2) vector(1)"))
		}
	}
	return queries
}

type prometheusServer struct {
	t    *testing.T
	addr string
}

// startPrometheus uses the shipped configuration and rules. It changes only addresses, paths and waiting times.
func startPrometheus(t *testing.T, c *harness.Cluster) prometheusServer {
	edits := []string{"15s", "1s", "/etc/prometheus/vtop/prometheus", filepath.Join(c.CertDir(), "operator"),
		"/etc/prometheus/vtop", c.CertDir()}
	for _, n := range c.Nodes {
		edits = append(edits, n.Name+".example.com:9642", n.Admin)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"prometheus.yml": strings.NewReplacer(edits...).Replace(monitoringFile(t, "prometheus.yml")),
		"rules.yml":      regexp.MustCompile(`for: \w+`).ReplaceAllString(monitoringFile(t, "rules.yml"), "for: 1s"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := prometheusServer{t, "127.0.0.1:" + transporttest.FreePort(t)}
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
		"--web.listen-address="+p.addr)
	var log bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Wait(); t.Failed() {
			t.Logf("prometheus: %v\n%s", err, &log)
		}
	})
	return p
}

// get calls the HTTP API of Prometheus and decodes the "data" field of the response.
func (p prometheusServer) get(path string, data any) error {
	resp, err := (&http.Client{Timeout: time.Minute}).Get("http://" + p.addr + "/api/v1/" + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body := struct {
		Data  any
		Error string
	}{Data: data}
	if err = json.NewDecoder(resp.Body).Decode(&body); resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, body.Error)
	}
	return err
}

// await waits until the query returns at least one series.
func (p prometheusServer) await(query string) {
	p.t.Helper()
	harness.Eventually(p.t, time.Minute, query, func() error {
		var data struct{ Result []any }
		if err := p.get("query?query="+url.QueryEscape(query), &data); err != nil || len(data.Result) > 0 {
			return err
		}
		return fmt.Errorf("the query returned no series")
	})
}

// checkRulesEvaluate finds errors that only show with real series, such as duplicate label sets.
func (p prometheusServer) checkRulesEvaluate() {
	harness.Eventually(p.t, time.Minute, "all rules evaluate", func() error {
		var data struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError string }
			}
		}
		err := p.get("rules", &data)
		for _, g := range data.Groups {
			for _, r := range g.Rules {
				if r.Health != "ok" {
					return fmt.Errorf("%s is %s: %s", r.Name, r.Health, r.LastError)
				}
			}
		}
		return err
	})
}
