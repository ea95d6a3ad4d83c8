package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
)

// vtop.audit (audit.Topic)
//
//   - Clients read it like any other topic, with the same ACLs.
//   - No client can write to it, create it, change it, delete it, delete its records or reduce its replicas. This holds
//     for super users, in every ACL mode, and on nodes without --audit-topic. Attempts are audited as refusals.

var errAuditTopic = refuse(kerr.TopicAuthorizationFailed,
	audit.Topic+" is read-only for Kafka clients: only the nodes write to it, and operators manage it with vtopctl")

// changesAuditTopic reports whether an operation on a resource would change the audit topic.
func changesAuditTopic(op acl.Operation, t acl.ResourceType, name string) bool {
	return t == acl.Topic && name == audit.Topic && op != acl.Read && op != acl.Describe && op != acl.DescribeConfigs
}

// protectAuditTopic refuses and audits an operation that would change the audit topic. It returns nil for all others.
func (f *frame) protectAuditTopic(op acl.Operation, t acl.ResourceType, name string) error {
	if !changesAuditTopic(op, t, name) {
		return nil
	}
	e := f.event(t, name)
	e.Operation, e.Result, e.Reason = op.String(), audit.Denied, "the audit topic is read-only"
	f.conn.server.audit.Refusal(e)
	return errAuditTopic
}
