package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// DescribeTopicPartitions: v0
//
//   - Returns the same topic data as Metadata, in pages sorted by name. A page has at most ResponsePartitionLimit
//     partitions and a cursor for the next page. The cursor is a position by name, so a topic created or deleted
//     between two pages may or may not be listed.
//   - An empty topic list means all topics. The request creates no topics and does not wait for leaders.
//   - A cursor with a negative partition, or with a topic that was not requested, is invalid. Each requested topic
//     then gets INVALID_REQUEST. If the list is empty, the response has no field for the error, so the connection is
//     closed.
//   - The lists of eligible leader replicas (KIP-966) are always empty.

// maxPage limits the partitions in one response, as in Kafka.
const maxPage = 2000

func runDescribeTopicPartitions(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.DescribeTopicPartitionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	refused := func(code *kerr.Error, why error) (kmsg.Response, error) {
		if len(req.Topics) == 0 {
			return nil, why
		}
		for i := range req.Topics {
			resp.Topics = append(resp.Topics, describedTopic(req.Topics[i].Topic, code.Code))
		}
		return resp, nil
	}
	if len(req.Topics) == 0 {
		if err := c.awaitReady(); err != nil {
			return nil, err
		}
	} else if err := c.node.Ready(); err != nil {
		return refused(kerr.LeaderNotAvailable, err)
	}
	if err := checkCursor(req); err != nil {
		return refused(kerr.InvalidRequest, err)
	}
	page := topicPage{call: c, view: c.frame.conn.view(), resp: resp,
		left: min(max(req.ResponsePartitionLimit, 1), maxPage)}
	if req.Cursor != nil {
		page.from, page.index = req.Cursor.Topic, req.Cursor.Partition
	}
	if len(req.Topics) == 0 {
		for t := range page.view.topics() { // sorted by name
			if c.frame.sees(acl.Topic, t.Name) && !page.add(t.Name, t) {
				break
			}
		}
		return resp, nil
	}
	for _, name := range namesInOrder(req) {
		t, _ := page.view.state.ReadableTopicByName(name)
		if !page.add(name, t) {
			break
		}
	}
	return resp, nil
}

func namesInOrder(req *kmsg.DescribeTopicPartitionsRequest) []string {
	names := make([]string, 0, len(req.Topics))
	for i := range req.Topics {
		names = append(names, req.Topics[i].Topic)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkCursor rejects a cursor that cannot have come from an earlier page of this request.
func checkCursor(req *kmsg.DescribeTopicPartitionsRequest) error {
	at := req.Cursor
	if at == nil {
		return nil
	}
	if at.Partition < 0 {
		return fmt.Errorf("%w: the cursor has the negative partition %d of topic %q", errMalformed, at.Partition, at.Topic)
	}
	named := func(t kmsg.DescribeTopicPartitionsRequestTopic) bool { return t.Topic == at.Topic }
	if len(req.Topics) > 0 && !slices.ContainsFunc(req.Topics, named) {
		return fmt.Errorf("%w: the cursor points to topic %q, which is not in the request", errMalformed, at.Topic)
	}
	return nil
}

// topicPage builds one response.
type topicPage struct {
	call  *call
	view  *view
	resp  *kmsg.DescribeTopicPartitionsResponse
	left  int32  // partitions that still fit
	from  string // where the page begins
	index int32
}

// add appends a topic to the page; t is nil if the topic does not exist. It returns false if the page is full.
func (p *topicPage) add(name string, t *fsm.Topic) bool {
	if name < p.from {
		return true
	}
	first := int32(0)
	if name == p.from {
		first = p.index
	}
	if p.left == 0 {
		p.next(name, first)
		return false
	}
	if err := p.call.authorizeTopic(name); err != nil {
		p.resp.Topics = append(p.resp.Topics, describedTopic(name, metadataCode(p.call.server, err)))
		return true
	}
	rt := describedTopic(name, 0)
	rt.AuthorizedOperations = p.call.frame.operations(true, acl.Topic, name)
	if t == nil {
		if rt.ErrorCode = kerr.UnknownTopicOrPartition.Code; checkTopicName(name) != nil {
			rt.ErrorCode = kerr.InvalidTopicException.Code
		} else if err := p.call.frame.refreshErr; err != nil {
			rt.ErrorCode = metadataCode(p.call.server, err)
		}
		p.resp.Topics = append(p.resp.Topics, rt)
		return true
	}
	rt.TopicID, rt.IsInternal = t.ID, t == fsm.OffsetsTopic
	first = min(first, t.Ranges)
	last := first + min(p.left, t.Ranges-first)
	for r := range p.view.ranges(t) { // sorted by index
		if r.ID.Index >= last {
			break
		}
		if r.ID.Index >= first {
			rt.Partitions = append(rt.Partitions, p.partition(r))
			p.left--
		}
	}
	p.resp.Topics = append(p.resp.Topics, rt)
	if last < t.Ranges {
		p.next(name, last)
		return false
	}
	return true
}

func (p *topicPage) next(name string, index int32) {
	at := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	at.Topic, at.Partition = name, index
	p.resp.NextCursor = &at
}

func (p *topicPage) partition(r *fsm.Range) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	leader, led := p.view.leader(r)
	rp := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	rp.Partition, rp.LeaderID, rp.LeaderEpoch = r.ID.Index, leader, int32(r.LastEpoch)
	rp.Replicas, rp.ISR, rp.OfflineReplicas = p.view.replicas(r)
	rp.EligibleLeaderReplicas, rp.LastKnownELR = []int32{}, []int32{} // not null, which some clients cannot read
	if !led {
		rp.ErrorCode = kerr.LeaderNotAvailable.Code
	}
	return rp
}

func describedTopic(name string, code int16) kmsg.DescribeTopicPartitionsResponseTopic {
	rt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	rt.Topic, rt.ErrorCode = &name, code
	return rt
}
