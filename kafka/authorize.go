package kafka

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/rangename"
)

// A handler calls authorize once for each resource that its request names, before it looks that resource up. So the
// response does not reveal whether a forbidden resource exists. A handler that lists resources omits those for which
// sees is false. Both take the operation from the table in permissions.go, and both end in frame.permitted.

// authorize returns nil if the client may use a resource as its request needs. Otherwise it returns Kafka's
// authorization error, or vtop.ErrNotReady if this node does not know the current ACLs. It reports a refusal to the
// audit trail.
func (f *frame) authorize(t acl.ResourceType, name string) error {
	return f.authorizeAs(f.api.needs, t, name)
}

// authorizeCluster is authorize for the cluster.
func (f *frame) authorizeCluster() error { return f.authorize(acl.Cluster, acl.ClusterName) }

// authorizeAs is like authorize, but takes the row of the permissions table as an argument.
func (f *frame) authorizeAs(row needs, t acl.ResourceType, name string) error {
	if row.on(t).Administers() && f.conn.server.node.TimeLeft() <= 0 {
		if err := f.catchUpOnce(); err != nil {
			return err
		}
	}
	state, unready := f.conn.server.metadata()
	if unready != nil {
		return unready // this node may not know yet that the ACLs were turned on
	}
	access := state.Access()
	if f.permitted(access, row, t, name) {
		return f.protectAuditTopic(row.on(t), t, name)
	}
	e := f.event(t, name)
	e.Operation, e.Result = row.on(t).String(), audit.Denied
	if row.orCluster != 0 {
		e.OrCluster = row.orCluster.String()
	}
	if access.Mode() == acl.DryRun {
		e.Result = audit.WouldDeny
	}
	f.conn.server.audit.Refusal(e)
	if access.Mode() == acl.DryRun {
		return f.protectAuditTopic(row.on(t), t, name)
	}
	// The message omits the name, because a client that sent a topic id must not learn it.
	// It begins like Kafka's, because some clients show it instead of the error code.
	return refusef(authorizationErrors[t],
		"%s authorization failed: %s lacks the permission %s: ask an operator for an ACL",
		t, f.conn.session.client.Principal, row.on(t))
}

// catchUpOnce applies all committed metadata. A node that is cut off must not decide about a change with its old ACL
// mode, because its proposal would be committed when it reconnects.
func (f *frame) catchUpOnce() error {
	if !f.askedLeader {
		ctx, cancel := context.WithTimeout(f.conn.ctx, f.conn.server.cfg.AdminTimeout)
		defer cancel()
		f.askedLeader, f.catchUpErr = true, f.conn.server.node.CatchUp(ctx)
	}
	return f.catchUpErr
}

var authorizationErrors = map[acl.ResourceType]*kerr.Error{
	acl.Topic:           kerr.TopicAuthorizationFailed,
	acl.Group:           kerr.GroupAuthorizationFailed,
	acl.Cluster:         kerr.ClusterAuthorizationFailed,
	acl.TransactionalID: kerr.TransactionalIDAuthorizationFailed,
}

// permitted reports whether the client needs no ACL or has one.
func (f *frame) permitted(access *fsm.Access, row needs, t acl.ResourceType, name string) bool {
	if access.Mode() == acl.Off || f.conn.session.super {
		return true
	}
	acls, client, op := access.ACLs(), f.conn.session.client, row.on(t)
	switch {
	case op != 0 && acls.Allows(client, op, t, name):
		return true
	case row.orCluster != 0 && acls.Allows(client, row.orCluster, acl.Cluster, acl.ClusterName):
		return true
	}
	// As in Kafka, a client that may write to some topic also gets a producer id.
	return op == acl.IdempotentWrite && f.api.key == kmsg.InitProducerID && acls.AllowsSome(client, acl.Write, acl.Topic)
}

// sees reports whether a list may include a resource. Omitting one is not a refusal, so nothing is audited. The caller
// must have checked that the node is ready.
func (f *frame) sees(t acl.ResourceType, name string) bool { return f.mayAs(f.api.needs, t, name) }

// may is like sees, for any operation.
func (f *frame) may(op acl.Operation, t acl.ResourceType, name string) bool {
	return f.mayAs(needs{topic: op, group: op, transaction: op, cluster: op}, t, name)
}

func (f *frame) mayAs(row needs, t acl.ResourceType, name string) bool {
	access := f.conn.server.node.State().Access()
	return access.Mode() != acl.Enforce || f.permitted(access, row, t, name)
}

// operationsOmitted is Kafka's value for authorized operations that the client did not ask for.
const operationsOmitted = math.MinInt32

// operations returns the operations that the client may use on a resource, as a bit set, if the request asks for them.
// As in Kafka, a client that may not describe the cluster learns nothing about its other permissions on it.
func (f *frame) operations(asked bool, t acl.ResourceType, name string) (bits int32) {
	switch {
	case !asked:
		return operationsOmitted
	case t == acl.Cluster && !f.may(acl.Describe, t, name):
		return 0
	}
	for _, op := range t.Operations() {
		if f.may(op, t, name) && !changesAuditTopic(op, t, name) {
			bits |= 1 << op
		}
	}
	return bits
}

// allowedTopics remembers the topics that one connection may produce to, or fetch from, until the ACLs change. It
// belongs to one goroutine. The zero value is ready to use.
type allowedTopics struct {
	access *fsm.Access
	ids    map[vtop.TopicID]struct{}
}

// maxAllowedTopics limits an allowedTopics (I13). A full one is cleared.
const maxAllowedTopics = 4096

// authorize is frame.authorize for Produce and Fetch. The node must be ready. topic is nil if it is not in state.
func (a *allowedTopics) authorize(f *frame, state *fsm.State, ref topicRef, topic *fsm.Topic) error {
	access := state.Access()
	if access.Mode() == acl.Off {
		return nil
	}
	if a.access != access || len(a.ids) >= maxAllowedTopics {
		a.access, a.ids = access, map[vtop.TopicID]struct{}{}
	}
	if topic != nil {
		if _, ok := a.ids[topic.ID]; ok {
			return nil
		}
		if f.permitted(access, f.api.needs, acl.Topic, topic.Name) {
			a.ids[topic.ID] = struct{}{}
			return nil
		}
		return f.authorize(acl.Topic, topic.Name)
	}
	if ref.byID {
		return nil // as in Kafka, any client may learn that an id is unknown
	}
	return f.authorize(acl.Topic, ref.name)
}

// authorizeTopic is frame.authorize for handlers that visit a topic several times, for example once for each range. All
// calls for one name return the same result, and a refusal is reported once.
func (c *call) authorizeTopic(name string) error {
	err, ok := c.topicErrs[name]
	if !ok {
		if c.topicErrs == nil {
			c.topicErrs = map[string]error{}
		}
		err = c.frame.authorize(acl.Topic, name)
		c.topicErrs[name] = err
	}
	return err
}

// coordinatorFor authorizes a group and returns this node's group coordinator.
func (c *call) coordinatorFor(id string) (*group.Coordinator, error) {
	if err := c.frame.authorize(acl.Group, id); err != nil {
		return nil, err
	}
	c.frame.conn.groups.note(c.frame.api.key)
	return c.node.Groups()
}

var errACLsOutdated = fmt.Errorf("%w: no contact with the Raft leader, so the ACLs may be outdated", vtop.ErrNotReady)

// Ready also fails while the node's users and ACLs may be outdated. That includes the ACL mode, so it also applies in a
// dry run, and to every node that identifies its clients.
func (n clientNode) Ready() error {
	err := n.Node.Ready()
	if err == nil && (n.identifiesClients || n.State().Access().Mode() != acl.Off) && n.TimeLeft() <= 0 {
		return errACLsOutdated
	}
	return err
}

// event returns an audit event about this request and a resource.
func (f *frame) event(t acl.ResourceType, name string) audit.Event {
	return audit.Event{Principal: f.conn.session.client.Principal, Address: f.conn.ip, Request: f.api.name,
		Resource: t.String() + ":" + name}
}

// change authorizes a change of a resource, makes it, and reports it to the audit trail. detail describes the change.
// With validateOnly, apply must change nothing, and only a refusal is reported.
func (f *frame) change(t acl.ResourceType, name, detail string, validateOnly bool, apply func() error) error {
	if err := f.authorize(t, name); err != nil {
		return err
	}
	err := apply()
	if !validateOnly {
		f.changed(t, name, detail, err)
	}
	return err
}

// changed reports an authorized change to the audit trail. err is its result.
func (f *frame) changed(t acl.ResourceType, name, detail string, err error) {
	e := f.event(t, name)
	// The trail limits the length of the detail, and the ids of ranges would use that up.
	e.Detail = string(rangename.Lookup(f.conn.server.node.State().RangeName).InProse([]byte(detail)))
	f.madeChange = f.madeChange || err == nil
	f.conn.server.audit.Change(e, err)
}
