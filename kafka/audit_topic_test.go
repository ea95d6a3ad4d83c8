package kafka

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/fsm"
)

// auditRequest is sampleRequest for the audit topic.
func auditRequest(c *fakeCluster, key kmsg.Key, version int16) kmsg.Request {
	topic, _ := c.nodes[0].State().TopicByName(audit.Topic)
	req := key.Request()
	req.SetVersion(version)
	fillSample(reflect.ValueOf(req).Elem(), map[string]any{
		"Topic": audit.Topic, "TopicNames": []string{audit.Topic}, "TopicID": [16]byte(topic.ID), "Acks": int16(-1),
		"Records": []byte(oneBatch("x", nil)), "ResourceName": audit.Topic, "ResourceType": kmsg.ConfigResourceTypeTopic,
		"Replicas": []int32{1},
	})
	if req, ok := req.(*kmsg.DeleteTopicsRequest); ok && version >= 6 {
		req.TopicNames = nil
	}
	return req
}

func TestAuditTopic_IsReadOnlyEvenForSuperUsers(t *testing.T) {
	changes := []kmsg.Key{kmsg.Produce, kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.DeleteRecords, kmsg.CreatePartitions,
		kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.AlterPartitionAssignments}
	for _, superUsers := range [][]string{nil, {acl.Anonymous}} {
		c := newFakeCluster(t, 3, func(cfg *Config) { cfg.SuperUsers = superUsers })
		n := c.nodes[0]
		dial(t, n).ask(t, metadataRequest(12, true, audit.Topic))
		if _, err := n.CreateTopic(t.Context(), audit.Topic, 1, 3, nil); err != nil {
			t.Fatalf("after a Metadata request that may create topics: %v", err)
		}
		c.enforce(allExcept(t)...)
		for _, mode := range []acl.Mode{acl.Enforce, acl.Off, acl.DryRun} {
			if c.mustApply(&fsm.SetACLMode{Mode: mode}); mode == acl.DryRun {
				c.mustApply(&fsm.AlterACLs{Remove: allExcept(t)})
			}
			for _, key := range changes {
				for version := n.server.api(key).min; version <= n.server.api(key).max; version++ {
					conn, before := dial(t, n), n.State()
					codes := codesIn(reflect.ValueOf(conn.ask(t, auditRequest(c, key, version))))
					if !slices.Equal(codes, []int16{kerr.TopicAuthorizationFailed.Code}) || n.State() != before {
						t.Errorf("%s v%d in mode %s: got the codes %v", key.Name(), version, mode, codes)
					}
					conn.Close()
				}
			}
		}
		metadata := metadataRequest(12, false, audit.Topic)
		metadata.IncludeTopicAuthorizedOperations = true
		got := dial(t, n).ask(t, metadata).(*kmsg.MetadataResponse).Topics[0].AuthorizedOperations
		if want := int32(1<<acl.Read | 1<<acl.Describe | 1<<acl.DescribeConfigs); got != want {
			t.Errorf("authorized operations %b, want %b", got, want)
		}
	}
}
