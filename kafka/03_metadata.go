package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/wait"
)

// Metadata: v0-13
//
//   - The brokers are the live nodes. The leader of a range is its lease holder if that is alive, even during
//     promotion. The in-sync replicas are the live voters that the leader has not reported as lagging.
//   - A node with a slow disk is left out of the brokers once it has given up all its leases and groups.
//   - A connection over which librdkafka has used a transactional id also gets the nodes that are down. librdkafka
//     hangs if a group's coordinator leaves the list (its issue 5511), but looks for a new one if it is only down.
//   - Every producer of librdkafka gets a node that is stopping. If one response both drops a leader and names its
//     successor, librdkafka can leave the range without a broker for a second.
//   - A range without a live leader gets LEADER_NOT_AVAILABLE and its last epoch, which never decreases.
//   - Before a requested topic is called unknown, the node asks the Raft leader (new_topics.go). Without an answer, the
//     topic gets LEADER_NOT_AVAILABLE.
//   - A topic that is requested by name and does not exist is created, if both the client (v4) and Config allow it.
//   - A request waits up to Config.LeaderWait if a holder died in the last few seconds (see also pingTable). A request
//     for specific topics also waits for ranges without a holder, such as new ones. This saves the client a backoff.
//   - From v12 topics can be requested by id; such a topic is never created. Before v12, an id or a null name fails
//     the entire request with INVALID_REQUEST. The top-level error code of v13 is always 0.
//   - The list of all topics omits those that the client may not describe. Requesting one gets
//     TOPIC_AUTHORIZATION_FAILED, whether or not it exists.
//   - A node that has not caught up with the metadata knows neither the brokers nor the topics, and librdkafka forgets
//     all brokers that a response omits. So the request waits up to readyWait, and then the connection is closed. The
//     node waits first because some clients treat an early disconnect as a configuration error.
//   - If only its ACLs may be outdated, it returns LEADER_NOT_AVAILABLE for specific topics.

// errNotCaughtUp closes the connection, so that the client tries another node.
var errNotCaughtUp = errors.New("cannot serve metadata: this node is still catching up")

// metadataCall is a Metadata request in progress.
type metadataCall struct {
	*call
	req *kmsg.MetadataRequest
	all bool // the request is for all topics
	// createErr holds the errors of automatic topic creation, by topic name.
	createErr map[string]error
}

func runMetadata(call *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.MetadataRequest)
	c := &metadataCall{call: call, req: req, all: req.Topics == nil || req.Version == 0 && len(req.Topics) == 0}
	if len(req.Topics) > 0 && errors.Is(c.node.Ready(), errACLsOutdated) { // the list of brokers is still valid
		return c.refused(kerr.LeaderNotAvailable), nil
	}
	if err := c.awaitReady(); err != nil {
		return nil, err
	}
	if req.Version < 12 && usesIDOrNullName(req) {
		return c.refused(kerr.InvalidRequest), nil
	}
	if lacksTopic(c.node.State(), req) {
		c.frame.refresh()
	}
	if c.server.cfg.AutoCreate && (req.Version < 4 || req.AllowAutoTopicCreation) {
		c.createMissing(viewOf(c.node))
	}
	return c.withLeaders(), nil
}

// lacksTopic reports whether a requested topic is not in the state, but may be in a later one.
func lacksTopic(state *fsm.State, req *kmsg.MetadataRequest) bool {
	return slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool {
		ref := requestedTopic(&t)
		_, known := ref.in(state)
		return !known && ref.mayAppear(state)
	})
}

// metadata builds the response from the present state.
func (c *metadataCall) metadata() *metadataResponse {
	v := c.frame.conn.view()
	v.listsDown = c.frame.conn.keepsListed
	resp, key := newMetadataResponse(c.req, v), v.key()
	resp.operations = c.frame.operations(c.req.IncludeClusterAuthorizedOperations, acl.Cluster, acl.ClusterName)
	add := func(t *fsm.Topic) {
		resp.topics = append(resp.topics, topicMetadata{name: &t.Name, id: t.ID,
			ranges:     c.server.encodedRanges(v, key, t, c.req.Version),
			operations: c.frame.operations(c.req.IncludeTopicAuthorizedOperations, acl.Topic, t.Name)})
	}
	if c.all {
		for t := range v.topics() {
			if c.frame.sees(acl.Topic, t.Name) {
				add(t)
			}
		}
		return resp
	}
	seen := make(map[topicRef]bool, len(c.req.Topics))
	for i := range c.req.Topics { // skip duplicates: a small request must not cause a huge response
		ref := requestedTopic(&c.req.Topics[i])
		t, known := ref.in(v.state)
		var refused error
		if known {
			refused = c.authorizeTopic(t.Name)
		} else if !ref.byID {
			refused = c.authorizeTopic(ref.name)
		}
		if known && refused == nil {
			ref = topicRef{id: t.ID, byID: true}
		}
		switch {
		case seen[ref]:
		case refused != nil:
			resp.topics = append(resp.topics, c.failed(ref, refused))
		case known:
			add(t)
		default:
			resp.topics = append(resp.topics, c.unknown(ref))
		}
		seen[ref] = true
	}
	return resp
}

// requestedTopic refers to the topic by id if the request has one, and otherwise by name.
func requestedTopic(t *kmsg.MetadataRequestTopic) topicRef {
	if id := vtop.TopicID(t.TopicID); id != (vtop.TopicID{}) {
		return topicRef{id: id, byID: true}
	}
	return topicRef{name: topicName(t)}
}

// usesIDOrNullName reports whether any topic of the request has an id or a null name.
func usesIDOrNullName(req *kmsg.MetadataRequest) bool {
	return slices.ContainsFunc(req.Topics,
		func(t kmsg.MetadataRequestTopic) bool { return t.Topic == nil || t.TopicID != [16]byte{} })
}

func topicName(t *kmsg.MetadataRequestTopic) string {
	if t.Topic == nil {
		return ""
	}
	return *t.Topic
}

// refused returns the same error code for every topic of the request.
func (c *metadataCall) refused(code *kerr.Error) *metadataResponse {
	resp := newMetadataResponse(c.req, c.frame.conn.view())
	for _, t := range c.req.Topics {
		resp.topics = append(resp.topics, topicMetadata{code: code.Code, name: new(topicName(&t)), id: t.TopicID})
	}
	return resp
}

// unknown builds the response for a topic that does not exist.
func (c *metadataCall) unknown(ref topicRef) topicMetadata {
	if ref.byID && c.frame.refreshErr != nil {
		return c.failed(ref, c.frame.refreshErr)
	}
	if ref.byID {
		return topicMetadata{code: kerr.UnknownTopicID.Code, id: ref.id}
	}
	if err := cmp.Or(c.createErr[ref.name], checkTopicName(ref.name), c.frame.refreshErr); err != nil {
		return c.failed(ref, err)
	}
	return topicMetadata{code: kerr.UnknownTopicOrPartition.Code, name: &ref.name,
		operations: c.frame.operations(c.req.IncludeTopicAuthorizedOperations, acl.Topic, ref.name)}
}

// failed builds the response for a topic that is refused. It has only the name or id that the client sent.
func (c *metadataCall) failed(ref topicRef, err error) topicMetadata {
	if ref.byID {
		return topicMetadata{code: metadataCode(c.server, err), id: ref.id}
	}
	return topicMetadata{code: metadataCode(c.server, err), name: &ref.name}
}

// metadataCode returns the code for a topic. A temporary error gets LEADER_NOT_AVAILABLE, which clients retry.
func metadataCode(s *Server, err error) int16 {
	if errors.Is(err, vtop.ErrTimeout) || errors.Is(err, vtop.ErrNotReady) || errors.Is(err, context.DeadlineExceeded) {
		return kerr.LeaderNotAvailable.Code
	}
	return s.code(classAdmin, err)
}

// withLeaders builds the response again until no new leader is expected, or Config.LeaderWait has passed. For
// a leader that is falling silent, that time begins with its verdict.
func (c *metadataCall) withLeaders() *metadataResponse {
	deadline := c.frame.at.Add(c.server.cfg.LeaderWait)
	var watch watcher
	defer watch.stop()
	for {
		resp := c.metadata()
		doubtful := c.awaitsVerdict(resp)
		if doubtful {
			deadline = time.Now().Add(c.server.cfg.LeaderWait)
		}
		if !time.Now().Before(deadline) || c.server.isDraining() {
			return resp
		}
		waiting := c.leaderless(resp)
		if len(waiting) == 0 && !doubtful && !c.server.pings.anyFails(c.server.ctx, c.node, resp.leaders()) {
			return resp
		}
		if len(waiting) > 0 && !watch.begin(c.node, waiting) {
			continue
		}
		// Poll as well, because a change in liveness does not wake the watch.
		if watch.wait(c.frame.conn, time.Now().Add(min(alivePause, time.Until(deadline))), false) != nil {
			return resp
		}
	}
}

// leaderless lists the ranges of a response that have been without a leader for only a short time. For a request for
// all topics, it lists only those with a dead holder: every new topic would otherwise delay unrelated clients.
func (c *metadataCall) leaderless(resp *metadataResponse) (out []vtop.Range) {
	now := time.Now()
	for _, t := range resp.topics {
		for _, r := range t.ranges.leaderless {
			if (!c.all || r.Lease.Holder != "") && c.server.leaders.fresh(r, now) {
				out = append(out, r.ID)
			}
		}
	}
	return out
}

const alivePause = 25 * time.Millisecond

// readyWait is longer than a restarted node needs to reach the Raft leader, and shorter than clients' request
// timeouts.
const readyWait = 12 * time.Second

// awaitReady waits up to readyWait for this node to catch up with the metadata, then returns errNotCaughtUp.
func (c *call) awaitReady() error {
	return c.server.awaitReady(c, c.frame.at.Add(min(readyWait, c.server.cfg.MaxTimeout)))
}

// awaitReady waits until this node is ready. It returns errNotCaughtUp at the deadline, or when the server closes.
func (s *Server) awaitReady(ctx context.Context, deadline time.Time) error {
	for {
		err := s.node.Ready()
		if err == nil {
			return nil
		}
		if !time.Now().Before(deadline) || s.isDraining() || wait.Sleep(ctx, alivePause) != nil {
			return fmt.Errorf("%w: %w", errNotCaughtUp, err)
		}
	}
}

// maxAutoCreate bounds the topics that one Metadata request creates.
const maxAutoCreate = 64

// createMissing creates the requested topics that do not exist. It stores any errors for the response.
func (c *metadataCall) createMissing(v *view) {
	ctx, cancel := c.within(0)
	defer cancel()
	created := 0
	for i := range c.req.Topics {
		ref := requestedTopic(&c.req.Topics[i])
		name := ref.name
		if _, ok := ref.in(v.state); ok || ref.byID || created == maxAutoCreate {
			continue
		}
		if c.authorizeTopic(name) != nil || name == audit.Topic { // a consumer may be waiting for the first audit event
			continue
		}
		if created++; imports.CheckUnreserved(v.state, name) != nil {
			continue // the client asks again, as for any unknown topic
		}
		if err := c.autoCreate(ctx, v, name); err != nil {
			if c.createErr == nil {
				c.createErr = map[string]error{}
			}
			c.createErr[name] = err
		}
	}
}

// autoCreate creates one topic with the default settings. The client needs the same permission as for CreateTopics.
func (c *metadataCall) autoCreate(ctx context.Context, v *view, name string) error {
	if err := c.frame.authorizeAs(permissions[kmsg.CreateTopics], acl.Topic, name); err != nil {
		return err
	}
	if err := checkTopicName(name); err != nil {
		return err
	}
	ranges, replicas := c.server.cfg.DefaultRanges, c.server.defaultReplicas(v)
	err := checkReplicas(v, replicas)
	if err == nil {
		_, err = c.node.CreateTopic(ctx, name, ranges, replicas, nil)
	}
	switch {
	case errors.Is(err, refusal(fsm.CodeTopicExists)): // another client was faster
		return nil
	case err != nil:
		c.server.log.Warn("cannot create a topic on first use", "topic", name, "error", err)
	default:
		c.server.log.Info("created a topic on first use", "topic", name, "ranges", ranges, "replicas", replicas)
	}
	c.frame.changed(acl.Topic, name, "create the topic on first use", err)
	return err
}
