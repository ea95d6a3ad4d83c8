package kafka

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/fsm"
)

// The authorized operations that Apache Kafka returns to a client with full access.
const topicOperations, clusterOperations = 3576, 8096

// auditText collects the lines of an audit trail.
type auditText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (a *auditText) Write(b []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.text.Write(b)
}

// has reports whether one line contains all parts.
func (a *auditText) has(parts ...string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(strings.Split(a.text.String(), "\n"), func(line string) bool {
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) })
	})
}

func newAuditedCluster(t *testing.T) (*fakeCluster, *auditText) {
	lines := new(auditText)
	trail := audit.New(hclog.New(&hclog.LoggerOptions{Output: lines}))
	return newFakeCluster(t, 1, func(cfg *Config) { cfg.Audit = trail }), lines
}

func TestPermissions_ListsOmitWhatIsForbidden(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	conn := dial(t, c.nodes[0])
	for _, name := range []string{"public", "secret"} {
		c.topic(name, 1)
		for _, group := range []string{"public", "secret"} {
			commit := sampleRequest(c, kmsg.OffsetCommit, 2, "").(*kmsg.OffsetCommitRequest)
			commit.Group, commit.Topics[0].Topic = group, name
			if codes := codesIn(reflect.ValueOf(conn.ask(t, commit))); len(codes) > 0 {
				t.Fatalf("commit: %v", codes)
			}
		}
	}
	c.enforce(allow(t, "Read", "Topic", "public"), allow(t, "Read", "Group", "public"))
	for _, req := range []kmsg.Request{
		&kmsg.MetadataRequest{Version: 12}, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100},
		&kmsg.ListGroupsRequest{Version: 4}, &kmsg.OffsetFetchRequest{Version: 7, Group: "public"},
	} {
		resp := conn.ask(t, req).AppendTo(nil)
		if !bytes.Contains(resp, []byte("public")) || bytes.Contains(resp, []byte("secret")) {
			t.Errorf("%T: got %q, want only the public names", req, resp)
		}
	}
	if dirs := conn.ask(t, &kmsg.DescribeLogDirsRequest{Version: 2}).(*kmsg.DescribeLogDirsResponse).Dirs; len(dirs) > 0 {
		t.Errorf("DescribeLogDirs returned %+v", dirs)
	}
	c.enforce(allow(t, "Describe", "Cluster", ""))
	if got := conn.ask(t, &kmsg.ListGroupsRequest{}).(*kmsg.ListGroupsResponse).Groups; len(got) != 2 {
		t.Errorf("a client that may describe the cluster sees the groups %+v, want both", got)
	}
}

// The response to a client without rights is the same whether or not the topic exists, and an id reveals no name.
func TestPermissions_ForbiddenTopicIsInvisible(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.enforce(allow(t, "All", "Group", acl.Wildcard))
	for _, a := range apiTable {
		if a.needs.topic == 0 {
			continue
		}
		req := sampleRequest(c, a.key, a.min, "") // the oldest version has names, not ids
		exists := dial(t, c.nodes[0]).ask(t, req)
		topic, _ := c.nodes[0].State().TopicByName("t")
		c.mustApply(&fsm.DeleteTopic{ID: topic.ID})
		if missing := dial(t, c.nodes[0]).ask(t, req); !reflect.DeepEqual(exists, missing) {
			t.Errorf("%s:\nwith the topic    %+v\nwithout the topic %+v", a.name, exists, missing)
		}
	}
	id := c.topic("secret", 1)[0].Topic
	produce, fetch := produceRequest(13, -1, "", 0, oneBatch("x", nil)), fetchRequest(13, "", 0, 0)
	produce.Topics[0].TopicID, fetch.Topics[0].TopicID = id, id
	for _, req := range []kmsg.Request{produce, fetch,
		&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: id}}},
		&kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}},
	} {
		resp := dial(t, c.nodes[0]).ask(t, req)
		if !slices.Equal(codesIn(reflect.ValueOf(resp)), []int16{kerr.TopicAuthorizationFailed.Code}) ||
			bytes.Contains(resp.AppendTo(nil), []byte("secret")) {
			t.Errorf("%T by id: got %+v", req, resp)
		}
	}
}

func TestPermissions_MetadataCreatesATopicOnlyWithCreate(t *testing.T) {
	describe := allow(t, "Describe", "Topic", acl.Wildcard)
	for name, tc := range map[string]struct {
		entries []acl.Entry
		want    *kerr.Error
	}{
		"only Describe":         {[]acl.Entry{describe}, kerr.TopicAuthorizationFailed},
		"only Create":           {[]acl.Entry{allow(t, "Create", "Topic", "new")}, kerr.TopicAuthorizationFailed},
		"Create on the topic":   {[]acl.Entry{describe, allow(t, "Create", "Topic", "new")}, nil},
		"Create on the cluster": {[]acl.Entry{describe, allow(t, "Create", "Cluster", "")}, nil},
	} {
		c := newFakeCluster(t, 1, nil)
		c.enforce(tc.entries...)
		resp := dial(t, c.nodes[0]).ask(t, metadataRequest(12, true, "new")).(*kmsg.MetadataResponse)
		wantCode(t, name, resp.Topics[0].ErrorCode, tc.want)
		if _, created := c.nodes[0].State().TopicByName("new"); created != (tc.want == nil) {
			t.Errorf("%s: the topic was created: %t", name, created)
		}
	}
}

func TestPermissions_AuthorizedOperations(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	c.enforce(allow(t, "Write", "Topic", "t"), allow(t, "Read", "Group", "g"), allow(t, "Alter", "Cluster", ""))
	conn := dial(t, c.nodes[0])
	metadata := conn.ask(t, &kmsg.MetadataRequest{Version: 10, IncludeTopicAuthorizedOperations: true,
		IncludeClusterAuthorizedOperations: true}).(*kmsg.MetadataResponse)
	groups := conn.ask(t, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"g"},
		IncludeAuthorizedOperations: true}).(*kmsg.DescribeGroupsResponse)
	cluster := conn.ask(t,
		&kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true}).(*kmsg.DescribeClusterResponse)
	got := []int32{metadata.Topics[0].AuthorizedOperations, groups.Groups[0].AuthorizedOperations,
		metadata.AuthorizedOperations, cluster.ClusterAuthorizedOperations}
	const describe = 1 << acl.Describe
	want := []int32{1<<acl.Write | describe, 1<<acl.Read | describe, 1<<acl.Alter | describe, 1<<acl.Alter | describe}
	if !slices.Equal(got, want) {
		t.Errorf("topic, group and twice the cluster: got %b, want %b", got, want)
	}
}

// A connection that has used a topic loses that right with the ACL, also in the middle of a long poll.
func TestPermissions_RevokedOnAnOpenConnection(t *testing.T) {
	t.Parallel()
	for _, recordArrives := range []bool{false, true} {
		c := newFakeCluster(t, 1, nil)
		c.topic("t", 1)
		read, write := allow(t, "Read", "Topic", "t"), allow(t, "Write", "Topic", "t")
		c.enforce(read, write)
		consumer, producer := dial(t, c.nodes[0]), dial(t, c.nodes[0])
		produce := func() int16 {
			return produced(producer.ask(t, produceRequest(9, -1, "t", 0, oneBatch("x", nil)))).ErrorCode
		}
		wantCode(t, "produce", produce(), nil)
		poll := fetchRequest(12, "t", 0, 1)
		poll.MinBytes, poll.MaxWaitMillis = 1, 1<<30
		consumer.send(t, poll)
		eventually(t, "the fetch waits", func() (waits bool) {
			c.set(func(c *fakeCluster) { waits = len(c.listeners) > 0 })
			return waits
		})
		if c.enforce(write); recordArrives {
			wantCode(t, "produce", produce(), nil)
		}
		_, resp := consumer.receive(t, poll)
		wantCode(t, "the long poll", fetched(resp).ErrorCode, kerr.TopicAuthorizationFailed)
		if len(fetched(resp).RecordBatches) > 0 {
			t.Error("the long poll returned records")
		}
		c.enforce(read)
		wantCode(t, "produce after the revocation", produce(), kerr.TopicAuthorizationFailed)
	}
}

func TestPermissions_SuperUserIgnoresDeny(t *testing.T) {
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.SuperUsers = []string{acl.Anonymous} })
	c.enforce(allExcept(t, allow(t, "All", "Topic", acl.Wildcard))...)
	resp := dial(t, c.nodes[0]).ask(t, sampleRequest(c, kmsg.Produce, 9, ""))
	wantCode(t, "produce", produced(resp).ErrorCode, nil)
}

func TestPermissions_DryRunAllowsAndReports(t *testing.T) {
	c, lines := newAuditedCluster(t)
	conn := dial(t, c.nodes[0])
	for mode, want := range map[acl.Mode]*kerr.Error{acl.DryRun: nil, acl.Enforce: kerr.TopicAuthorizationFailed} {
		c.mustApply(&fsm.SetACLMode{Mode: mode})
		wantCode(t, mode.String(), produced(conn.ask(t, sampleRequest(c, kmsg.Produce, 9, ""))).ErrorCode, want)
	}
	for _, result := range []audit.Result{audit.WouldDeny, audit.Denied} {
		if !lines.has("result="+string(result), acl.Anonymous, "127.0.0.1", "Produce", `operation="Write"`, "Topic:t") {
			t.Errorf("the audit trail has no event with the result %s", result)
		}
	}
}

// vtopctl acl status needs this field to know that an ACL on the cluster allows a refused request.
func TestAudit_RefusalNamesTheOperationOnTheCluster(t *testing.T) {
	c, lines := newAuditedCluster(t)
	c.enforce(allow(t, "Describe", "Topic", acl.Wildcard))
	dial(t, c.nodes[0]).ask(t, metadataRequest(12, true, "new"))
	if !lines.has(`request="Metadata"`, `operation="Create"`, `or_cluster="Create"`) {
		t.Error("the refusal does not say that Create on the cluster would allow the request")
	}
}

// A setting that vtop does not know may be a password that was meant for a broker.
func TestAudit_OmitsTheValuesOfUnknownSettings(t *testing.T) {
	c, lines := newAuditedCluster(t)
	c.topic("t", 1)
	for _, kind := range []kmsg.ConfigResourceType{kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeGroupConfig} {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: "t",
			Configs: []configOp{{Name: "sasl.jaas.config", Value: new("hunter2")}, {Name: "retention.ms", Value: new("5")}}}}
		dial(t, c.nodes[0]).ask(t, req)
	}
	if lines.has("hunter2") || !lines.has("set sasl.jaas.config, set retention.ms=5") {
		t.Errorf("the audit trail has:\n%s", &lines.text)
	}
}

// makeValid completes the sample requests whose items would be refused before a change is attempted.
func makeValid(c *fakeCluster, req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		req.Topics[0], req.AllowAutoTopicCreation = kmsg.MetadataRequestTopic{Topic: new("on-first-use")}, true
	case *kmsg.OffsetCommitRequest:
		req.Generation = -1
	case *kmsg.CreateACLsRequest:
		req.Creations[0] = kmsg.CreateACLsRequestCreation{ResourceType: 2, ResourceName: "t", ResourcePatternType: 3,
			Principal: "User:bob", Host: "*", Operation: 3, PermissionType: 3}
	case *kmsg.DeleteACLsRequest:
		req.Filters[0] = kmsg.DeleteACLsRequestFilter{ResourceType: 1, ResourcePatternType: 1, Principal: new("User:bob"),
			Operation: 1, PermissionType: 1}
	case *kmsg.AlterClientQuotasRequest:
		req.Entries[0].Entity[0].Type, req.Entries[0].Ops[0].Key, req.Entries[0].Ops[0].Value = "user", quotaProducer, 1e9
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		req.Deletions, req.Upsertions[0] = nil, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: "bob", Mechanism: 1,
			Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32)}
	case *kmsg.UpdateFeaturesRequest:
		req.FeatureUpdates[0].Feature, req.FeatureUpdates[0].MaxVersionLevel = levelFeature, int16(fsm.LevelMax)
	case *kmsg.AlterPartitionAssignmentsRequest:
		req.Topics[0].Partitions[0].Replicas = []int32{1}
	case *kmsg.ElectLeadersRequest: // the range needs an election only if it has no leader
		req.Topics[0].Topic = "leaderless"
		id := c.topic("leaderless", 1)[0]
		r, _ := c.nodes[0].State().Range(id)
		c.mustApply(&fsm.ReleaseLeases{Items: []fsm.Release{{Range: r.ID, Epoch: r.Lease.Epoch, Reason: "test"}}})
	}
}

func TestACLs_CreateDescribeDelete(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.enforce(allow(t, "Alter", "Cluster", ""))
	ctx, adm := testContext(t), kadm.NewClient(newClient(t, c.seeds()))
	create := func(b *kadm.ACLBuilder) (errs []error) {
		results, err := adm.CreateACLs(ctx, b)
		mustSucceed(t, err)
		for _, r := range results {
			errs = append(errs, r.Err)
		}
		return errs
	}
	bob := func(pattern kadm.ACLPattern, topics ...string) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:bob").Topics(topics...).Operations(kadm.OpRead).ResourcePatternType(pattern)
	}
	create(bob(kadm.ACLPatternPrefixed, "ord").AllowHosts("*"))
	create(bob(kadm.ACLPatternLiteral, "other").AllowHosts("*"))
	errs := create(bob(kadm.ACLPatternLiteral, "orders").AllowHosts("10.0.0.1", "example.com", "::1"))
	if errs[0] != nil || errs[1] != kerr.InvalidRequest || errs[2] != nil {
		t.Errorf("an address, a host name and an address: got %v, want only the name refused", errs)
	}
	applying := bob(kadm.ACLPatternMatch, "orders").AllowHosts()
	if got, err := adm.DescribeACLs(ctx, applying); err != nil || len(got[0].Described) != 3 {
		t.Errorf("described %+v, %v; want three ACLs", got, err)
	}
	if got, err := adm.DeleteACLs(ctx, applying); err != nil || len(got[0].Deleted) != 3 {
		t.Errorf("deleted %+v, %v; want three ACLs", got, err)
	}
	left := c.nodes[0].State().Access().ACLs()
	if left.Len() != 2 || !left.Allows(acl.Client{Principal: "User:bob"}, acl.Read, acl.Topic, "other") {
		t.Errorf("left %v", slices.Collect(left.All()))
	}
}
