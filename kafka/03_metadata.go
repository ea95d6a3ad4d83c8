package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// Metadata: v0-13
//
//   - The brokers are the live nodes. The leader of a range is its lease holder if that is alive, even during
//     promotion. The in-sync replicas are the live voters, because only the leader has more exact information.
//   - A range without a live leader gets LEADER_NOT_AVAILABLE and its last epoch, which never decreases.
//   - A topic that is requested by name and does not exist is created, if both the client (v4) and Config allow it.
//   - A request for specific topics waits up to Config.LeaderWait if a topic is new or a range lost its leader in the
//     last few seconds. This saves the client several retries with backoff.
//   - From v12 topics can be requested by id; such a topic is never created. Before v12, an id or a null name fails
//     the entire request with INVALID_REQUEST. The top-level error code of v13 is always 0.
//   - vtop has no ACLs, so the authorized operations include everything.
//   - A node that has not caught up with the metadata cannot know which topics exist. It returns LEADER_NOT_AVAILABLE
//     for specific topics. A request for all topics or for none waits up to readyWait, and then the connection is
//     closed. The node waits first because some clients treat an early disconnect as a configuration error.

// errNotCaughtUp closes the connection, so that the client tries another node.
var errNotCaughtUp = errors.New("cannot serve metadata: this node is still catching up")

func runMetadata(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.MetadataRequest)
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	all := req.Topics == nil || req.Version == 0 && len(req.Topics) == 0
	switch err := c.node.Ready(); {
	case err == nil:
	case all || len(req.Topics) == 0:
		if err := c.awaitReady(); err != nil {
			return nil, err
		}
	default:
		c.metadataRefused(req, resp, kerr.LeaderNotAvailable)
		return resp, nil
	}
	if req.Version < 12 && usesIDOrNullName(req) {
		c.metadataRefused(req, resp, kerr.InvalidRequest)
		return resp, nil
	}
	v := &view{c.node.State(), c.node}
	if !all {
		v = c.prepareTopics(v, req)
	}
	c.metadataCluster(v, resp)
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = clusterOperations
	}
	add := func(rt kmsg.MetadataResponseTopic) {
		if req.IncludeTopicAuthorizedOperations && rt.ErrorCode == 0 {
			rt.AuthorizedOperations = topicOperations
		}
		resp.Topics = append(resp.Topics, rt)
	}
	if all {
		for t := range v.topics() {
			add(c.metadataTopic(v, t))
		}
		return resp, nil
	}
	seen := make(map[topicRef]bool, len(req.Topics))
	for i := range req.Topics { // skip duplicates: a small request must not cause a huge response
		ref := requestedTopic(&req.Topics[i])
		t, known := ref.in(v.state)
		if known {
			ref = topicRef{id: t.ID, byID: true}
		}
		switch {
		case seen[ref]:
		case known:
			add(c.metadataTopic(v, t))
		default:
			add(c.metadataUnknown(ref))
		}
		seen[ref] = true
	}
	return resp, nil
}

// Authorized operations, as bit sets of Kafka's ACL operations. vtop has no ACLs, so everything is allowed.
const (
	// Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs
	topicOperations = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11
	// Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite
	clusterOperations = 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12
)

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

func (c *call) metadataCluster(v *view, resp *kmsg.MetadataResponse) {
	for _, b := range v.brokers() {
		rb := kmsg.NewMetadataResponseBroker()
		rb.NodeID, rb.Host, rb.Port, rb.Rack = b.id, b.host, b.port, b.rack
		resp.Brokers = append(resp.Brokers, rb)
	}
	id := v.state.Cluster().ID.String()
	resp.ClusterID, resp.ControllerID = &id, v.controller()
}

// metadataRefused returns the same error code for every topic of the request.
func (c *call) metadataRefused(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse, code *kerr.Error) {
	c.metadataCluster(&view{c.node.State(), c.node}, resp)
	for i := range req.Topics {
		rt := kmsg.NewMetadataResponseTopic()
		rt.Topic, rt.TopicID, rt.ErrorCode = kmsg.StringPtr(topicName(&req.Topics[i])), req.Topics[i].TopicID, code.Code
		resp.Topics = append(resp.Topics, rt)
	}
}

// metadataUnknown builds the response for a topic that does not exist.
func (c *call) metadataUnknown(ref topicRef) kmsg.MetadataResponseTopic {
	rt := kmsg.NewMetadataResponseTopic()
	if ref.byID {
		rt.TopicID, rt.ErrorCode = ref.id, kerr.UnknownTopicID.Code
		return rt
	}
	rt.Topic, rt.ErrorCode = &ref.name, kerr.UnknownTopicOrPartition.Code
	if checkTopicName(ref.name) != nil {
		rt.ErrorCode = kerr.InvalidTopicException.Code
	} else if err := c.frame.createErr[ref.name]; err != nil {
		rt.ErrorCode = c.server.adminCode(err)
		if errors.Is(err, vtop.ErrTimeout) || errors.Is(err, vtop.ErrNotReady) || errors.Is(err, context.DeadlineExceeded) {
			rt.ErrorCode = kerr.LeaderNotAvailable.Code // the creation may still succeed
		}
	}
	return rt
}

func (c *call) metadataTopic(v *view, t *fsm.Topic) kmsg.MetadataResponseTopic {
	rt := kmsg.NewMetadataResponseTopic()
	name := t.Name
	rt.Topic, rt.TopicID, rt.IsInternal = &name, t.ID, t == fsm.OffsetsTopic
	rt.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, t.Ranges)
	for r := range v.ranges(t) {
		p, led := v.partition(r)
		if led {
			c.server.leaders.led(r.ID)
		} else {
			p.ErrorCode = kerr.LeaderNotAvailable.Code
		}
		rt.Partitions = append(rt.Partitions, p)
	}
	return rt
}

// prepareTopics creates the missing topics of a request if that is allowed, and waits briefly for leaders. It returns
// the view to build the response from.
func (c *call) prepareTopics(v *view, req *kmsg.MetadataRequest) *view {
	if c.server.cfg.AutoCreate && (req.Version < 4 || req.AllowAutoTopicCreation) {
		c.createMissing(v, req)
	}
	deadline := c.frame.at.Add(c.server.cfg.LeaderWait)
	var watch watcher
	defer watch.stop()
	for {
		v = &view{c.node.State(), c.node}
		waiting := c.leaderless(v, req)
		if len(waiting) == 0 || !time.Now().Before(deadline) || c.server.isDraining() {
			return v
		}
		if !watch.begin(c.node, waiting) {
			continue
		}
		// Poll as well, because a change in liveness does not wake the watch.
		until := time.Now().Add(alivePause)
		if until.After(deadline) {
			until = deadline
		}
		if watch.wait(c.frame.conn, until, false) != nil {
			return v
		}
	}
}

const alivePause = 25 * time.Millisecond

// readyWait is longer than a restarted node needs to reach the Raft leader, and shorter than clients' request
// timeouts.
const readyWait = 12 * time.Second

// awaitReady waits up to readyWait for this node to catch up with the metadata, then returns errNotCaughtUp.
func (c *call) awaitReady() error {
	deadline := c.frame.at.Add(min(readyWait, c.server.cfg.MaxTimeout))
	for {
		err := c.node.Ready()
		if err == nil {
			return nil
		}
		if !time.Now().Before(deadline) || c.server.isDraining() || wait.Sleep(c, alivePause) != nil {
			return fmt.Errorf("%w: %w", errNotCaughtUp, err)
		}
	}
}

// leaderless lists the requested ranges that have been without a leader for only a short time.
func (c *call) leaderless(v *view, req *kmsg.MetadataRequest) []vtop.Range {
	var out []vtop.Range
	now := time.Now()
	seen := make(map[vtop.TopicID]bool, len(req.Topics))
	for i := range req.Topics {
		t, ok := requestedTopic(&req.Topics[i]).in(v.state)
		if !ok || seen[t.ID] {
			continue
		}
		seen[t.ID] = true
		for r := range v.ranges(t) {
			if _, led := v.leader(r); !led && c.server.leaders.fresh(r.ID, now) {
				out = append(out, r.ID)
			}
		}
	}
	return out
}

// maxAutoCreate bounds the topics that one Metadata request creates.
const maxAutoCreate = 64

// createMissing creates the requested topics that do not exist. It stores any errors in the frame, for the response.
func (c *call) createMissing(v *view, req *kmsg.MetadataRequest) {
	ctx, cancel := c.within(0)
	defer cancel()
	created := 0
	for i := range req.Topics {
		ref := requestedTopic(&req.Topics[i])
		name := ref.name
		if _, ok := ref.in(v.state); ok || ref.byID || checkTopicName(name) != nil || created == maxAutoCreate {
			continue
		}
		created++
		spec := TopicSpec{Name: name, Ranges: c.server.cfg.DefaultRanges, Replicas: c.server.defaultReplicas(v)}
		err := checkReplicas(v, spec.Replicas)
		if err == nil {
			_, err = c.node.CreateTopic(ctx, spec)
		}
		if err == nil {
			c.server.log.Info("created a topic on first use", "topic", name, "ranges", spec.Ranges, "replicas", spec.Replicas)
			continue
		}
		if errors.Is(err, refusal(fsm.CodeTopicExists)) { // another client was faster
			continue
		}
		c.server.log.Warn("cannot create a topic on first use", "topic", name, "error", err)
		if c.frame.createErr == nil {
			c.frame.createErr = map[string]error{}
		}
		c.frame.createErr[name] = err
	}
}
