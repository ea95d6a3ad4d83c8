package kafka

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// richCluster has much to say about the name "t": it is a topic with records, and a group with large metadata. "c" is
// such a group with the consumer protocol.
func richCluster(t *testing.T) *fakeCluster {
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.AutoCreate = false })
	c.topic("t", 200)
	c.fill(t, "t", 0, 1, 4000)
	conn, large := dial(t, c.coordinator("t")), strings.Repeat("x", 4000)
	j := conn.join(t, joinRequest(3, "t", "", nil))
	conn.ask(t, syncRequest("t", j.MemberID, j.Generation, map[string]string{j.MemberID: large}))
	commit := commitRequest("t", j.MemberID, j.Generation, "t", 1)
	commit.Topics[0].Partitions[0].Metadata = &large
	wantCode(t, "commit", conn.commit(t, commit), nil)
	member := beat("m", "t")
	member.Group = "c"
	wantCode(t, "heartbeat", conn.ask(t, member).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, nil)
	return c
}

// repeater fills a request. Every string is name, and every array has one element, except for array number at.
type repeater struct {
	name      string
	at, times int
	empty     bool // the arrays inside the repeated one are null, which often means "all"
	arrays    int
}

func (r *repeater) fill(v reflect.Value, field string, inside bool) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(r.name)
	case reflect.Pointer:
		if v.Type().Elem().Kind() == reflect.String && field != "TransactionID" && field != "MemberID" {
			v.Set(reflect.ValueOf(&r.name))
		}
	case reflect.Int8, reflect.Int16, reflect.Int32:
		if n, ok := map[string]int64{"ResourceType": 2, "Acks": 1, "PartitionMaxBytes": 1 << 20, "MemberEpoch": -1,
			"CurrentLeaderEpoch": -1, "LastFetchedEpoch": -1, "MaxBytes": 50 << 20}[field]; ok {
			v.SetInt(n)
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.Name != "Version" && f.Name != "UnknownTags" {
				r.fill(value, f.Name, inside)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 || inside && r.empty {
			return
		}
		repeated, n, one := r.arrays == r.at, 1, reflect.New(v.Type().Elem()).Elem()
		if r.arrays++; repeated {
			n = r.times
		}
		r.fill(one, "", inside || repeated)
		for range n {
			v.Set(reflect.Append(v, one))
		}
	}
}

// eachRepetition builds requests of every API that repeat the elements of one array after another.
func eachRepetition(r repeater, visit func(what string, req kmsg.Request)) {
	for i := range apiTable {
		a := &apiTable[i]
		if a.parks() || a.isSASL() || strings.HasPrefix(a.name, "Delete") && r.name == "t" {
			continue // the first have few elements, and the last would remove what the others need
		}
		versions := []int16{a.min, a.max}
		if a.key == kmsg.OffsetFetch || a.key == kmsg.OffsetCommit || a.key == kmsg.TxnOffsetCommit {
			versions = append(versions, a.max-1) // the last one with topic names
		}
		for _, version := range versions {
			for at := 0; ; at++ {
				req, r := a.newRequest(version), r
				r.at = at
				if r.fill(reflect.ValueOf(req).Elem(), "", false); r.arrays <= at {
					break
				}
				if len(r.name) > 1000 && encodedSize(a, version, r) > 1<<20 {
					continue // the name itself is repeated
				}
				visit(fmt.Sprintf("%s v%d, array %d, name %.5q", a.name, version, at, r.name), req)
			}
		}
	}
}

// encodedSize returns the size of a request whose array has only 100 elements.
func encodedSize(a *api, version int16, r repeater) int {
	req := a.newRequest(version)
	r.times, r.arrays = 100, 0
	r.fill(reflect.ValueOf(req).Elem(), "", false)
	return len(req.AppendTo(nil))
}

// No request gets a stored value again by naming it again.
func TestRepeatedElements_DoNotRepeatLargeAnswers(t *testing.T) {
	const times, each = 1000, 400
	c := richCluster(t)
	for _, r := range []repeater{{name: "t"}, {name: "t", empty: true}, {name: "c"}} {
		r.times = times
		eachRepetition(r, func(what string, req kmsg.Request) {
			conn := newPatientConn(encodeRequest(req, 1))
			c.nodes[0].server.firstPortConn(conn, "test").serve()
			most := int64(64<<10 + times*each)
			if strings.Contains(what, "AlterConfigs") {
				most += times * maxErrorText // the error lists all keys
			}
			if got := conn.got.Load(); got > most {
				t.Errorf("%s: a response of %d bytes for each element", what, got/times)
			}
		})
	}
}

// The error of each partition must not take as much memory as the name of its topic.
func TestRepeatedElements_DoNotMultiplyLongNames(t *testing.T) {
	s := richCluster(t).nodes[0].server
	eachRepetition(repeater{name: strings.Repeat("n", 32_000), times: 10_000}, func(what string, req kmsg.Request) {
		sent := encodeRequest(req, 1)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		s.firstPortConn(newPatientConn(sent), "test").serve()
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 64<<20 {
			t.Errorf("%s: %d bytes made the server allocate %d MiB", what, len(sent), (after.TotalAlloc-before.TotalAlloc)>>20)
		}
	})
}

func TestOffsetFetch_RepeatedEntriesAreMerged(t *testing.T) {
	type topic = kmsg.OffsetFetchRequestGroupTopic
	resp := dial(t, richCluster(t).nodes[0]).ask(t, &kmsg.OffsetFetchRequest{Version: 8,
		Groups: []kmsg.OffsetFetchRequestGroup{
			{Group: "t", Topics: []topic{{Topic: "t", Partitions: []int32{1, 1}}}}, {Group: "u", Topics: []topic{}},
			{Group: "t", Topics: []topic{{Topic: "t", Partitions: []int32{0}}, {Topic: "t", Partitions: []int32{1, 0}}}},
		}}).(*kmsg.OffsetFetchResponse)
	var got []string
	for _, g := range resp.Groups {
		got = append(got, g.Group)
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				got = append(got, fmt.Sprintf("%s/%d=%d", topic.Topic, p.Partition, p.Offset))
			}
		}
	}
	if want := "t t/1=-1 t/0=1 u"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Any name is a group with settings, and a topic that could be created.
func TestSettings_OfMadeUpNamesAreLimited(t *testing.T) {
	conn := dial(t, newFakeCluster(t, 1, nil).nodes[0])
	describe, create := &kmsg.DescribeConfigsRequest{Version: 4}, &kmsg.CreateTopicsRequest{Version: 7, ValidateOnly: true}
	for i := range maxDescribed + 1 {
		describe.Resources = append(describe.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: fmt.Sprint(i)})
		create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprint(i), NumPartitions: 1,
			ReplicationFactor: 1})
	}
	groups := conn.ask(t, describe).(*kmsg.DescribeConfigsResponse).Resources
	wantCode(t, "the last group within the limit", groups[maxDescribed-1].ErrorCode, nil)
	wantCode(t, "one more", groups[maxDescribed].ErrorCode, kerr.PolicyViolation)
	topics := conn.ask(t, create).(*kmsg.CreateTopicsResponse).Topics
	wantCode(t, "the last topic within the limit", topics[maxDescribed-1].ErrorCode, nil)
	wantCode(t, "one more", topics[maxDescribed].ErrorCode, kerr.PolicyViolation)
}
