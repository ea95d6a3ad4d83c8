package imports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
)

// groupsAtOnce is the number of groups in one request.
const groupsAtOnce = 200

// SourceGroup is a consumer group. One that does not exist has the zero value.
type SourceGroup struct {
	// Exists says that a broker lists the group, or that it has offsets. Active says that it has members, or may have.
	Exists, Active bool
	// Share is set for a share group (KIP-932). Its Offsets are its start offsets, and Topics are those that it knows.
	Share bool
	// Streams is set for a streams group (KIP-1071), whose members are not described.
	Streams bool
	// Unjoined is set if no member has ever joined the group. Its consumers choose their partitions with assign().
	Unjoined bool
	// Clients describes the members, and Topics has their subscriptions, as far as the source reveals them.
	Clients, Topics []string
	// Offsets is complete unless Err is set.
	Offsets map[SourceRange]Committed
	Err     error
}

// Reads returns the topics for which the group has a subscription or an offset, sorted.
func (g *SourceGroup) Reads() []string {
	topics := slices.Clone(g.Topics)
	for r := range g.Offsets {
		topics = append(topics, r.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Committed is an offset of a group, unless Err is set.
type Committed struct {
	Offset   vtop.Offset
	Metadata string
	Err      error
}

func (c *Source) readGroups(ctx context.Context, q Query, into *View) {
	ctx, cancel := context.WithTimeout(ctx, groupsTime)
	defer cancel()
	groups := map[string]*SourceGroup{}
	for _, id := range q.Groups {
		groups[id] = &SourceGroup{}
	}
	denied := c.checkDescribe(ctx)
	listed, err := c.Admin().ListGroups(ctx)
	for id, l := range listed {
		if q.AllGroups || groups[id] != nil {
			groups[id] = &SourceGroup{Exists: true, Active: l.State != "Empty", Share: strings.EqualFold(l.GroupType, "share"),
				Streams: strings.EqualFold(l.GroupType, "streams"), Unjoined: l.ProtocolType == ""}
		}
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(groups)), groupsAtOnce) {
		where := func(keep func(*SourceGroup, string) bool) []string {
			return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
				return !keep(groups[id], strings.ToLower(cmp.Or(listed[id].GroupType, "classic")))
			})
		}
		c.describeClassic(ctx, groups, where(func(g *SourceGroup, kind string) bool { return g.Active && kind == "classic" }))
		c.describeModern(ctx, groups, where(func(g *SourceGroup, kind string) bool { return g.Active && kind == "consumer" }))
		c.describeShared(ctx, groups, where(func(g *SourceGroup, _ string) bool { return g.Share }))
		c.fetchOffsets(ctx, groups, where(func(g *SourceGroup, _ string) bool { return !g.Share }))
	}
	into.Groups, into.Listed, into.Unlisted = groups, slices.Sorted(maps.Keys(listed)), cmp.Or(err, denied)
}

// checkDescribe fails without Describe on the cluster. ListGroups then silently omits groups.
func (c *Source) checkDescribe(ctx context.Context) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, c.kafka)
	if isTooOld(err) { // Kafka has that request since 2.8, and since 2.3 had the answer in Metadata
		old, oldErr := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{},
			IncludeClusterAuthorizedOperations: true}).RequestWith(ctx, c.kafka)
		if err = oldErr; err == nil {
			resp = &kmsg.DescribeClusterResponse{ClusterAuthorizedOperations: old.AuthorizedOperations}
		}
	}
	switch {
	case err != nil:
		return fmt.Errorf("ask for the permissions of the login: %w", err)
	case resp.ErrorCode != 0:
		return kerr.ErrorForCode(resp.ErrorCode)
	case resp.ClusterAuthorizedOperations < 0: // the source does not say. The list of ACLs needs the same permission
		if _, err := c.ACLs(ctx); !errors.Is(err, kerr.SecurityDisabled) {
			return err
		}
	case resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) == 0:
		return kerr.ClusterAuthorizationFailed
	}
	return nil
}

func (g *SourceGroup) addClient(id, host string) {
	g.Clients = append(g.Clients, id+" on "+strings.TrimPrefix(host, "/"))
}

func (c *Source) describeClassic(ctx context.Context, groups map[string]*SourceGroup, ids []string) {
	if len(ids) == 0 { // the library would describe all
		return
	}
	described, _ := c.Admin().DescribeGroups(ctx, ids...) // without an answer, a group counts as active
	for _, id := range ids {
		d, g := described[id], groups[id]
		g.Active, g.Topics = d.State != "Empty", d.JoinTopics()
		for _, m := range d.Members {
			g.addClient(m.ClientID, m.ClientHost)
		}
	}
}

func (c *Source) describeModern(ctx context.Context, groups map[string]*SourceGroup, ids []string) {
	if len(ids) == 0 {
		return
	}
	described, _ := c.Admin().DescribeConsumerGroups(ctx, ids...) // refused if a member reads a hidden topic
	for _, id := range ids {
		d, g := described[id], groups[id]
		g.Topics = append(d.SubscribedTopics(), d.TargetPartitions().Topics()...)
		for _, m := range d.Members {
			g.addClient(m.ClientID, m.ClientHost)
		}
	}
}

func (c *Source) describeShared(ctx context.Context, groups map[string]*SourceGroup, ids []string) {
	if len(ids) == 0 {
		return
	}
	described, err := c.Admin().DescribeShareGroupOffsets(ctx, ids...)
	for _, id := range ids {
		d, answered := described[id]
		if groups[id].Topics, groups[id].Err = slices.Collect(maps.Keys(d.Offsets)), d.Err; !answered {
			groups[id].Err = cmp.Or[error](err, kerr.CoordinatorNotAvailable)
		}
		groups[id].Offsets = map[SourceRange]Committed{}
		for topic, ranges := range d.Offsets {
			for index, o := range ranges {
				if o.StartOffset >= 0 || o.Err != nil {
					groups[id].Offsets[SourceRange{topic, index}] = Committed{Offset: vtop.Offset(o.StartOffset), Err: o.Err}
				}
			}
		}
	}
}

func (c *Source) fetchOffsets(ctx context.Context, groups map[string]*SourceGroup, ids []string) {
	req := &kmsg.OffsetFetchRequest{RequireStable: true}
	for _, id := range ids {
		groups[id].Err = kerr.CoordinatorNotAvailable // until it has answered
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
	}
	if len(ids) == 0 {
		return
	}
	for _, shard := range c.kafka.RequestSharded(ctx, req) {
		if asked, ok := shard.Req.(*kmsg.OffsetFetchRequest); ok && shard.Err != nil {
			for _, g := range asked.Groups {
				groups[g.Group].Err = shard.Err
			}
		} else if resp, ok := shard.Resp.(*kmsg.OffsetFetchResponse); ok {
			for _, answer := range resp.Groups {
				if g := groups[answer.Group]; g != nil {
					g.setOffsets(answer)
				}
			}
		}
	}
}

func (g *SourceGroup) setOffsets(answer kmsg.OffsetFetchResponseGroup) {
	g.Offsets, g.Err = map[SourceRange]Committed{}, kerr.ErrorForCode(answer.ErrorCode)
	if !g.Exists && errors.Is(g.Err, kerr.GroupIDNotFound) {
		g.Err = nil
	}
	for _, t := range answer.Topics {
		if t.Topic == "" { // the library has found no name for its id
			g.Err = kerr.CoordinatorLoadInProgress
		}
		for _, p := range t.Partitions {
			if p.Offset != -1 || p.ErrorCode != 0 {
				g.Offsets[SourceRange{t.Topic, p.Partition}] = Committed{vtop.Offset(p.Offset), *cmp.Or(p.Metadata, new("")),
					kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	if !g.Exists && len(g.Offsets) > 0 { // its coordinator was changing
		g.Exists, g.Active = true, true
	}
}
