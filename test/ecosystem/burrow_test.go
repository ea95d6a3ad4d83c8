//go:build cluster

package ecosystem

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/transporttest"
)

var burrow = program{
	name: "Burrow", scenario: runBurrow,
	done: "Reads `__consumer_offsets` and monitors a consumer that reads only half as many records as are written. The " +
		"leader of the group's range in `__consumer_offsets` is killed. Burrow gets a ZooKeeper server for its own lock.",
	settings: []setting{
		{`client-profile.vtop.kafka-version="2.0.0"`, "The default is Kafka 0.8's protocol, which Kafka 4 also refuses."},
		{"cluster.vtop.offset-refresh=1 evaluator.lag.expire-cache=1", "The defaults are 10 s."},
	},
}

const offsetsTopic, slowGroup, slowTopic = "__consumer_offsets", "slow", "clicks"

func runBurrow(r *run) {
	r.vtop.create(ranges, nil, slowTopic)
	index := rangeOfGroup(r)
	url := startBurrow(r) + "/v3/kafka/vtop/consumer/" + slowGroup + "/lag"
	member, err := kgo.NewClient(append(harness.ClientOptions(r.vtop.seeds), kgo.ConsumerGroup(slowGroup),
		kgo.ConsumeTopics(slowTopic), kgo.DisableAutoCommit())...)
	r.must(err)
	defer member.Close()
	slow := &slowConsumer{r: r, member: member}
	r.throughFailover(offsetsTopic, index, flow{
		write: func(i int) { r.vtop.write(record(slowTopic, word(i), strconv.Itoa(i))) },
		check: func(n int) error {
			if err := slow.commitHalf(n); err != nil {
				return err
			}
			return slow.compareLag(url)
		},
	})
	r.found("the committed offset and the lag of every range were exact at each of the three checks")
}

// startBurrow returns the URL of Burrow's API.
func startBurrow(r *run) string {
	root, version, err := external.DebianPackage("burrow")
	r.must(err)
	r.row.version = version + " (Debian)"
	port, api := transporttest.FreePort(r.t), transporttest.FreeAddr(r.t)
	r.java("zookeeper", r.jars("zookeeper")+"/*", "org.apache.zookeeper.server.ZooKeeperServerMain", r.file("zoo.cfg",
		"clientPortAddress=127.0.0.1", "clientPort="+port, "dataDir="+r.path("zookeeper"), "admin.enableServer=false"))
	r.eventually("ZooKeeper", func() error { return zooKeeperServes("127.0.0.1:" + port) })
	servers := `["` + strings.Join(r.vtop.seeds, `","`) + `"]`
	r.file("burrow.toml", r.settings(`zookeeper.servers=["127.0.0.1:`+port+`"]`, `httpserver.api.address="`+api+`"`,
		`cluster.vtop.class-name="kafka"`, `cluster.vtop.client-profile="vtop"`, "cluster.vtop.servers="+servers,
		`consumer.vtop.class-name="kafka"`, `consumer.vtop.client-profile="vtop"`, "consumer.vtop.servers="+servers,
		`consumer.vtop.cluster="vtop"`, `evaluator.lag.class-name="caching"`)...)
	r.start("burrow", exec.Command(filepath.Join(root, "usr/bin/Burrow"), "-config-dir", r.dir))
	return "http://" + api
}

func zooKeeperServes(addr string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	_, _ = io.WriteString(conn, "srvr")
	if status, _ := io.ReadAll(conn); !bytes.Contains(status, []byte("Mode: standalone")) {
		return fmt.Errorf("the status is %q", status)
	}
	return nil
}

// rangeOfGroup commits an offset, and returns the range of __consumer_offsets in which it appears.
func rangeOfGroup(r *run) (index int32) {
	var start kadm.Offsets
	start.AddOffset(slowTopic, 0, 0, -1)
	r.eventually("first commit", func() error {
		if err := r.vtop.admin.CommitAllOffsets(r.t.Context(), slowGroup, start); err != nil {
			return err
		}
		records, err := r.vtop.read(offsetsTopic)
		if len(records) == 0 {
			return cmp.Or(err, errors.New("no records"))
		}
		index = records[0].Partition
		return nil
	})
	return index
}

// slowConsumer is a group member that has always processed half of each range.
type slowConsumer struct {
	r       *run
	member  *kgo.Client
	fetched []*kgo.Record
	ends    [ranges]int64
}

// commitHalf fetches the first n records, and commits the middle of each range.
func (s *slowConsumer) commitHalf(n int) error {
	ctx, cancel := harness.WithLimit(s.r.t.Context(), time.Minute)
	defer cancel()
	for len(s.fetched) < n && ctx.Err() == nil {
		for rec := range s.member.PollFetches(ctx).RecordsAll() {
			s.fetched, s.ends[rec.Partition] = append(s.fetched, rec), rec.Offset+1
		}
	}
	want := generate(n, func(i int) entry { return entry{word(i), strconv.Itoa(i)} })
	if err := exactly(entries(s.fetched), want); err != nil {
		return err
	}
	waiting := func(rec *kgo.Record) bool { return rec.Offset >= s.ends[rec.Partition]/2 }
	return s.member.CommitRecords(ctx, slices.DeleteFunc(slices.Clone(s.fetched), waiting)...)
}

func (s *slowConsumer) compareLag(url string) error {
	var report struct {
		Status struct {
			Partitions []struct {
				Partition int
				Owner     string
				End       struct{ Offset int64 }
				Lag       int64 `json:"current_lag"`
			}
		}
	}
	if err := rest("GET", url, nil, &report); err != nil {
		return err
	}
	lag := func(index int, offset, lag int64) entry {
		return entry{fmt.Sprint("range ", index), fmt.Sprintf("offset %d, lag %d", offset, lag)}
	}
	var got []entry
	for _, p := range report.Status.Partitions {
		if p.Owner == "" {
			return fmt.Errorf("range %d has no owner", p.Partition)
		}
		got = append(got, lag(p.Partition, p.End.Offset, p.Lag))
	}
	return exactly(got, generate(ranges, func(i int) entry { return lag(i, s.ends[i]/2, s.ends[i]-s.ends[i]/2) }))
}
