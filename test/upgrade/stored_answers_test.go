//go:build cluster

package upgrade

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// answers is what a cluster reports about its data, one fact for each key. Keys name a topic by its id.
type answers map[string]string

// ask collects the answers of the running nodes. It ignores the internal topic of group offsets.
func (c *storedCluster) ask() (found answers) {
	c.t.Helper()
	c.Eventually(storedLimit, "the cluster's answers", func() error {
		found = answers{}
		admin, ctx := c.admin()
		meta, err := admin.Metadata(ctx)
		if err != nil {
			return err
		}
		if len(meta.Brokers) != len(c.Running()) {
			return fmt.Errorf("%d of %d nodes are listed as brokers", len(meta.Brokers), len(c.Running()))
		}
		found["cluster id"] = meta.Cluster
		for _, b := range meta.Brokers {
			found[fmt.Sprint("broker ", b.NodeID)] = fmt.Sprint(b.Host, ":", b.Port)
		}
		maps.DeleteFunc(meta.Topics, func(_ string, t kadm.TopicDetail) bool { return string(t.ID[:]) == "consumer_offsets" })
		for _, topic := range meta.Topics {
			if err := errors.Join(found.addTopic(ctx, admin, topic), c.addRanges(found, topic)); err != nil {
				return fmt.Errorf("topic %s: %w", topic.Topic, err)
			}
		}
		return errors.Join(found.addGroups(ctx, admin, meta.Topics), found.addQuotas(ctx, admin),
			c.addUsers(ctx, found, admin), c.addTransactions(ctx, found, admin))
	})
	return found
}

func (a answers) addTopic(ctx context.Context, admin *kadm.Client, topic kadm.TopicDetail) error {
	a[fmt.Sprint("topic ", topic.ID, " name")] = topic.Topic
	a[fmt.Sprint("topic ", topic.ID, " ranges")] = fmt.Sprint(len(topic.Partitions))
	configs, err := admin.DescribeTopicConfigs(ctx, topic.Topic)
	for _, resource := range configs {
		err = errors.Join(err, resource.Err)
		for _, setting := range resource.Configs {
			a[fmt.Sprint("topic ", topic.ID, " setting ", setting.Key)] = fmt.Sprint(setting.MaybeValue(), ", set: ",
				setting.Source == kmsg.ConfigSourceDynamicTopicConfig)
		}
	}
	return errors.Join(topic.Err, err)
}

func (c *storedCluster) addRanges(a answers, topic kadm.TopicDetail) error {
	admin, ctx := c.admin()
	starts, err1 := admin.ListStartOffsets(ctx, topic.Topic)
	ends, err2 := admin.ListEndOffsets(ctx, topic.Topic)
	if err := errors.Join(err1, err2, starts.Error(), ends.Error()); err != nil {
		return err
	}
	for index, p := range topic.Partitions {
		key := fmt.Sprint("topic ", topic.ID, " range ", index)
		start, end := starts[topic.Topic][index].Offset, ends[topic.Topic][index].Offset
		a[key+" replicas"] = fmt.Sprint(slices.Sorted(slices.Values(p.Replicas)))
		a[key+" offsets"] = fmt.Sprint(start, " to ", end)
		lease, err := c.Running()[0].LeaseDetail(topic.Topic, index)
		if err != nil {
			return err
		}
		a.addHistory(key, lease, end)
		records, err := c.read(topic.Topic, index, start, end, kgo.ReadUncommitted())
		if err != nil {
			return err
		}
		a[key+" records"] = digest(records)
	}
	return nil
}

// addHistory omits an epoch without records, because the next one replaces it in the epoch table.
func (a answers) addHistory(key string, lease *adminapi.LeaseDetail, end int64) {
	for _, e := range lease.Epochs {
		if e.Start < end {
			a[fmt.Sprint(key, " epoch ", e.Epoch)] = fmt.Sprint("starts at ", e.Start)
		}
	}
	for _, change := range lease.Changes {
		event, _, _ := strings.Cut(change.Why, ":")
		a[fmt.Sprint(key, " lease ", change.Epoch, " ", event)] = fmt.Sprint(change.Holder, change.At.UnixMilli(),
			change.Why)
	}
}

// read returns the records and the markers of a range.
func (c *storedCluster) read(topic string, index int32, start, end int64,
	isolation kgo.IsolationLevel) (records []*kgo.Record, err error) {
	from := map[string]map[int32]kgo.Offset{topic: {index: kgo.NewOffset().At(start)}}
	client, ctx := c.connect(kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(isolation), kgo.KeepControlRecords())
	defer client.Close()
	for next := start; next < end; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for _, r := range fetches.Records() {
			next, records = r.Offset+1, append(records, r)
		}
	}
	return records, nil
}

// digest hashes everything that a consumer sees of records.
func digest(records []*kgo.Record) string {
	hash := sha256.New()
	for _, r := range records {
		fmt.Fprintln(hash, r.Offset, r.LeaderEpoch, r.Timestamp.UnixMilli(), r.Attrs, r.ProducerID, r.ProducerEpoch,
			r.Headers, r.Key, r.Value == nil, sha256.Sum256(r.Value))
	}
	return fmt.Sprintf("%d with hash %x", len(records), hash.Sum(nil))
}

func (a answers) addGroups(ctx context.Context, admin *kadm.Client, topics kadm.TopicDetails) error {
	groups, err := admin.DescribeGroups(ctx)
	if err := errors.Join(err, groups.Error()); err != nil {
		return err
	}
	for name, g := range groups {
		a["group "+name] = fmt.Sprint(g.State, " ", g.ProtocolType, " ", g.Protocol)
		for _, m := range g.Members {
			assigned, _ := m.Assigned.AsConsumer()
			a["group "+name+" member "+m.MemberID] = fmt.Sprint(*m.InstanceID, m.ClientID, m.ClientHost, assigned.Topics)
		}
		offsets, err := admin.FetchOffsets(ctx, name)
		if err := errors.Join(err, offsets.Error()); err != nil {
			return err
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			a[fmt.Sprint("group ", name, " offset of ", topics[o.Topic].ID, "/", o.Partition)] =
				fmt.Sprintf("%d %d %.40s %d", o.At, o.LeaderEpoch, o.Metadata, len(o.Metadata))
		})
	}
	return nil
}

func (a answers) addQuotas(ctx context.Context, admin *kadm.Client) error {
	quotas, err := admin.DescribeClientQuotas(ctx, false, nil)
	for _, q := range quotas {
		for _, v := range q.Values {
			a[fmt.Sprint("quota ", q.Entity, " ", v.Key)] = fmt.Sprint(v.Value)
		}
	}
	return err
}

func (c *storedCluster) addUsers(ctx context.Context, a answers, admin *kadm.Client) error {
	if c.release.Format == 1 { // it has no users
		return nil
	}
	users, err := admin.DescribeUserSCRAMs(ctx)
	for name, user := range users {
		a["user "+name] = fmt.Sprint(user.CredInfos)
	}
	return err
}

// historyIsFull reports whether key is an event of a lease that later ones may have pushed out of the history of its
// range.
func (a answers) historyIsFull(key string) bool {
	ofRange, _, isLease := strings.Cut(key, " lease ")
	events := 0
	for other := range a {
		if isLease && strings.HasPrefix(other, ofRange+" lease ") {
			events++
		}
	}
	return events >= fsm.MaxLeaseChanges
}

// corrected returns the answers of a release without its one wrong result: it describes the default of
// min.insync.replicas as 1, although a write needs a majority.
func (a answers) corrected() answers {
	out := maps.Clone(a)
	for key, value := range a {
		if topic, ok := strings.CutSuffix(key, " setting min.insync.replicas"); ok && value == "1, set: false" {
			out[key] = fmt.Sprint(len(strings.Fields(a[topic+" range 0 replicas"]))/2+1, ", set: false")
		}
	}
	return out
}

// requireAnswers fails the test unless the cluster still gives all answers of the release. It may know more settings,
// and have later epochs and leases.
func (c *storedCluster) requireAnswers(before answers) {
	c.t.Helper()
	if c.Running()[0].Bin == "" { // this build answers
		before = before.corrected()
	}
	after := c.ask()
	for _, key := range slices.Sorted(maps.Keys(before)) {
		expected := before[key]
		if c.release.Format == 1 && (expected == "vtop.audit" || expected == "__consumer_offsets") {
			expected += "-renamed"
		}
		if got, ok := after[key]; ok && got != expected || !ok && !after.historyIsFull(key) {
			c.t.Errorf("%s: got %q (found: %t), but release %s answered %q", key, got, ok, c.release, before[key])
		}
	}
	for key, got := range after {
		grows := strings.Contains(key, " setting ") || strings.Contains(key, " lease ")
		if _, ok := before[key]; !ok && !grows {
			c.t.Errorf("%s: got %q, but release %s had no such answer", key, got, c.release)
		}
	}
}

// requireHealthy waits until all replicas follow and all nodes have the same state, and fails if a replica was lost or
// repaired.
func (c *storedCluster) requireHealthy() {
	c.t.Helper()
	c.WaitInSync("", storedLimit)
	c.requireEqualStates()
	repairs, err := c.Repairs(true)
	c.must(err)
	for _, job := range repairs {
		if job.Origin != "balance" {
			c.t.Errorf("the upgrade has caused a repair: %+v", job)
		}
	}
}

func (c *storedCluster) requireEqualStates() {
	c.t.Helper()
	c.Eventually(storedLimit, "equal state hashes", func() error {
		var hashes adminapi.StateHashes
		if err := c.Running()[0].Get("/v1/state-hash", &hashes); err != nil {
			return err
		}
		if hashes.Verdict != adminapi.StateSame {
			return fmt.Errorf("%+v", hashes)
		}
		return nil
	})
}
