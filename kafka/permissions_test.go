package kafka

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/fsm"
)

// This file sends every version of every API that ApiVersions lists, and compares the responses with the table in
// docs/reference.md. So it finds a handler that does not check what its row in permissions.go says.

// documented is one row of that table.
type documented struct {
	api, variant string
	needs        []acl.Entry
	// any is true if one of needs is enough.
	any bool
}

func documentedPermissions(t *testing.T) (rows []documented) {
	page, err := os.ReadFile("../docs/reference.md")
	mustSucceed(t, err)
	_, table, _ := strings.Cut(string(page), "<!-- permissions -->\n| request | needs |\n| --- | --- |\n")
	table, _, _ = strings.Cut(table, "<!-- end -->")
	for line := range strings.Lines(table) {
		request, needs, _ := strings.Cut(strings.Trim(line, "| \n"), " | ")
		row := documented{any: strings.Contains(needs, ", or ")}
		row.api, row.variant, _ = strings.Cut(request, " ")
		for need := range strings.SplitSeq(strings.NewReplacer(", or ", ";", ", and ", ";").Replace(needs), ";") {
			if op, resource, ok := strings.Cut(need, " on "); ok {
				row.needs = append(row.needs, allow(t, op, resource, acl.Wildcard))
			} else if need != "nothing" {
				t.Fatalf("cannot read the row %q", line)
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// allow returns an ACL for the anonymous user.
func allow(t testing.TB, op, resource, name string) acl.Entry {
	t.Helper()
	e := acl.Entry{Pattern: acl.Literal, Name: name, Principal: acl.Anonymous, Host: acl.Wildcard, Permission: acl.Allow}
	e.Operation, _ = acl.ParseOperation(op)
	if e.Type, _ = acl.ParseResourceType(resource); e.Type == acl.Cluster {
		e.Name = acl.ClusterName
	}
	mustSucceed(t, e.Check())
	return e
}

// enforce replaces all ACLs and enforces them.
func (c *fakeCluster) enforce(entries ...acl.Entry) {
	c.t.Helper()
	old := slices.Collect(c.nodes[0].State().Access().ACLs().All())
	if len(old)+len(entries) > 0 {
		c.mustApply(&fsm.AlterACLs{Remove: old, Add: entries})
	}
	c.mustApply(&fsm.SetACLMode{Mode: acl.Enforce})
}

func (c *fakeCluster) mustApply(cmd fsm.Command) {
	c.t.Helper()
	mustSucceed(c.t, c.apply(cmd))
}

// allExcept returns ACLs that allow everything but the given operations.
func allExcept(t *testing.T, denied ...acl.Entry) (out []acl.Entry) {
	for _, resource := range []string{"Topic", "Group", "Cluster", "TransactionalId"} {
		out = append(out, allow(t, "All", resource, acl.Wildcard))
	}
	for _, e := range denied {
		e.Permission = acl.Deny
		out = append(out, e)
	}
	return out
}

// sampleRequest returns a request about the topic "t" and the group "g", with one element in each list.
func sampleRequest(c *fakeCluster, key kmsg.Key, version int16, variant string) kmsg.Request {
	topic, ok := c.nodes[0].State().TopicByName("t")
	if !ok {
		c.topic("t", 1)
		topic, _ = c.nodes[0].State().TopicByName("t")
	}
	req := key.Request()
	req.SetVersion(version)
	values := map[string]any{
		"Topic": "t", "TopicNames": []string{"t"}, "SubscribedTopicNames": []string{"t"}, "TopicID": [16]byte(topic.ID),
		"GroupID": "g", "Group": "g", "Groups": []string{"g"}, "GroupIDs": []string{"g"},
		"CoordinatorKey": "g", "CoordinatorKeys": []string{"g"},
		"TransactionalID": "x", "TransactionalIDs": []string{"x"}, "Partitions": []int32{0}, "Acks": int16(-1),
		"Records": []byte(oneBatch("x", nil)), "ResourceName": "t", "ResourceType": kmsg.ConfigResourceTypeTopic,
	}
	switch variant {
	case "(group)":
		values["ResourceType"] = kmsg.ConfigResourceTypeGroupConfig
	case "(broker)":
		values["ResourceType"] = kmsg.ConfigResourceTypeBroker
	}
	fillSample(reflect.ValueOf(req).Elem(), values)
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		if version < 12 {
			req.Topics[0] = kmsg.MetadataRequestTopic{Topic: new("t")}
		}
	case *kmsg.DeleteTopicsRequest:
		if version >= 6 {
			req.TopicNames = nil
		}
	case *kmsg.ShareGroupHeartbeatRequest:
		req.MemberID = "m"
	case *kmsg.ShareFetchRequest:
		req.GroupID, req.MemberID, req.Topics[0].Partitions[0].AcknowledgementBatches = new("g"), new("m"), nil
		req.ForgottenTopicsData = nil
	case *kmsg.ShareAcknowledgeRequest:
		req.GroupID, req.MemberID, req.ShareSessionEpoch = new("g"), new("m"), 1
		req.Topics[0].Partitions[0].AcknowledgementBatches[0].AcknowledgeTypes = []int8{1}
	}
	return req
}

// fillSample sets the fields that have a value of their type, and gives each list of structs one element.
func fillSample(v reflect.Value, values map[string]any) {
	for field, f := range v.Fields() {
		value, ok := values[field.Name]
		switch {
		case ok && reflect.TypeOf(value) == f.Type():
			f.Set(reflect.ValueOf(value))
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct:
			element := reflect.New(f.Type().Elem())
			element.Interface().(interface{ Default() }).Default()
			fillSample(element.Elem(), values)
			f.Set(reflect.Append(f, element.Elem()))
		}
	}
}

// codesIn returns the different error codes that a response has at any level.
func codesIn(v reflect.Value) (codes []int16) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, codesIn(v.Index(i))...)
		}
	case reflect.Struct:
		for field, f := range v.Fields() {
			if field.Name == "ErrorCode" && f.Int() != 0 {
				codes = append(codes, int16(f.Int()))
			} else if field.IsExported() {
				codes = append(codes, codesIn(f)...)
			}
		}
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}

var codeOfResource = map[acl.ResourceType]int16{
	acl.Topic: kerr.TopicAuthorizationFailed.Code, acl.Group: kerr.GroupAuthorizationFailed.Code,
	acl.Cluster: kerr.ClusterAuthorizationFailed.Code, acl.TransactionalID: kerr.TransactionalIDAuthorizationFailed.Code,
}

func TestPermissions_EveryAPIAndVersionMatchesTheTable(t *testing.T) {
	rows := documentedPermissions(t)
	c := newFakeCluster(t, 1, nil)
	listed := dial(t, c.nodes[0]).ask(t, kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse)
	for _, served := range listed.ApiKeys {
		a, found := c.nodes[0].server.api(kmsg.Key(served.ApiKey)), false
		for _, row := range rows {
			for version := a.min; row.api == a.name && version <= served.MaxVersion; version++ {
				found = true
				checkPermissions(t, c, a.key, version, row)
			}
		}
		if !found {
			t.Errorf("%s has no row in docs/reference.md", a.name)
		}
	}
}

func checkPermissions(t *testing.T, c *fakeCluster, key kmsg.Key, version int16, row documented) {
	ask := func(entries ...acl.Entry) (codes []int16, changed bool) {
		conn := dial(t, c.nodes[0])
		defer conn.Close()
		if key == kmsg.ShareAcknowledge { // it needs a session
			c.enforce(allExcept(t)...)
			conn.ask(t, sampleRequest(c, kmsg.ShareFetch, version, ""))
		}
		c.enforce(entries...)
		req, before := sampleRequest(c, key, version, row.variant), c.nodes[0].State()
		codes = codesIn(reflect.ValueOf(conn.ask(t, req)))
		return codes, c.nodes[0].State() != before
	}
	refused := func(with string, lacks acl.Entry, entries ...acl.Entry) {
		if key == kmsg.DescribeLogDirs && version < 3 {
			return // these versions have no field for the error: see TestPermissions_ListsOmitWhatIsForbidden
		}
		want := codeOfResource[lacks.Type]
		if codes, changed := ask(entries...); !slices.Equal(codes, []int16{want}) || changed {
			t.Errorf("%s %s v%d %s: got the codes %v, want only %d; the state changed: %t", row.api, row.variant, version,
				with, codes, want, changed)
		}
	}
	allowed := func(entries ...acl.Entry) {
		codes, _ := ask(entries...)
		for _, code := range codeOfResource {
			if slices.Contains(codes, code) {
				t.Errorf("%s %s v%d with only %v: refused with code %d", row.api, row.variant, version, entries, code)
			}
		}
	}
	if key == kmsg.ShareGroupHeartbeat {
		c.mustApply(&fsm.SetFeatureLevel{Level: fsm.LevelMax})
	}
	if key == kmsg.ShareGroupDescribe || key == kmsg.AlterShareGroupOffsets { // without the member and its topic
		c.enforce(allExcept(t)...)
		dial(t, c.nodes[0]).ask(t, &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: "m", MemberEpoch: -1})
	}
	if key == kmsg.OffsetDelete || key == kmsg.OffsetCommit {
		c.enforce(allExcept(t)...) // create the group, so that the result depends only on the permissions
		dial(t, c.nodes[0]).ask(t, sampleRequest(c, kmsg.OffsetCommit, 2, ""))
	}
	if len(row.needs) > 0 {
		refused("without any ACL", row.needs[0])
	}
	if row.any {
		refused("with all other permissions", row.needs[0], allExcept(t, row.needs...)...)
	}
	for _, need := range row.needs {
		if row.any {
			allowed(need)
		} else {
			refused("with everything but "+need.String(), need, allExcept(t, need)...)
		}
	}
	allowed(row.needs...)
}

// A node that has not caught up, or is cut off, may have missed a revocation or the start of enforcement. It may not
// serve a request that needs a permission, or refuse it for good. Only if nothing suggests that ACLs will be used does
// it go on serving requests that change nothing.
func TestPermissions_NodeWithOutdatedMetadataDecidesNothing(t *testing.T) {
	cutOff := func(c *fakeCluster) { c.down["n1"], c.noQuorum = true, true }
	for name, tc := range map[string]struct {
		mode        acl.Mode
		logins      []auth.Mechanism
		outdate     func(*fakeCluster)
		onlyChanges bool
	}{
		"not caught up":          {outdate: func(c *fakeCluster) { c.notReady = true }},
		"cut off, enforced":      {mode: acl.Enforce, outdate: cutOff},
		"cut off in a dry run":   {mode: acl.DryRun, outdate: cutOff},
		"cut off, with logins":   {logins: []auth.Mechanism{auth.ScramSHA512}, outdate: cutOff},
		"cut off, without users": {outdate: cutOff, onlyChanges: true},
	} {
		c := newFakeCluster(t, 1, func(cfg *Config) {
			cfg.LeaderWait, cfg.Logins.Mechanisms, cfg.Logins.AllowAnonymous = 0, tc.logins, true
		})
		c.topic("t", 1)
		c.enforce(allExcept(t)...)
		c.mustApply(&fsm.SetACLMode{Mode: tc.mode})
		c.set(tc.outdate)
		for _, row := range documentedPermissions(t) {
			i := slices.IndexFunc(apiTable, func(a api) bool { return a.name == row.api })
			if len(row.needs) == 0 || tc.onlyChanges && !row.needs[0].Operation.Administers() {
				continue
			}
			if name == "not caught up" && row.api == "Metadata" {
				continue // it gets no response: see TestMetadata_NodeThatHasNotCaughtUp
			}
			req := sampleRequest(c, apiTable[i].key, apiTable[i].max, row.variant)
			before := c.nodes[0].State()
			codes := codesIn(reflect.ValueOf(dial(t, c.nodes[0]).ask(t, req)))
			if len(codes) != 1 || !kerr.IsRetriable(kerr.ErrorForCode(codes[0])) || c.nodes[0].State() != before {
				t.Errorf("%s: %s %s got the codes %v, want one that clients retry, and no change", name, row.api,
					row.variant, codes)
			}
		}
	}
}
