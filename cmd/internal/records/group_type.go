package records

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/share"
)

// An id belongs to a consumer group or to a share group, and its first member decides that. A node that does not answer
// the questions in this file stops nothing.

// checkNoQueue refuses to read a share group as a consumer group, and to take an id that is meant for one.
func (c *consumer) checkNoQueue(ctx context.Context, cluster Cluster) error {
	id := c.query.Group
	switch shared := c.isShareGroup(ctx, id); {
	case shared && c.query.Peek:
		return fmt.Errorf("group %q is a share group, whose progress --no-commit can't follow: vtopctl group describe "+
			"shows its oldest unfinished records, which you can read without --group", id)
	case shared:
		return fmt.Errorf("can't join group %q as a consumer: it is a share group; add --queue to take its records, or "+
			"read without --group", id)
	case c.query.Peek:
	case slices.ContainsFunc(slices.Collect(maps.Keys(cluster.groupSettings(ctx, id))), share.IsSetting):
		return fmt.Errorf("group %q has the settings of a queue, and would refuse its workers after a consumer has joined "+
			"it: add --queue, or remove those settings with vtopctl group alter %s --delete-config NAME", id,
			phrase.GroupArgument(id))
	}
	return nil
}

func (s *session) isShareGroup(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs = []string{id}
	resp, err := req.RequestWith(ctx, s)
	return err == nil && len(resp.Groups) == 1 && resp.Groups[0].ErrorCode == 0
}

// groupSettings returns those that were set, or nil if they are unknown. It does not ask without the permission,
// because the nodes would report a missing ACL.
func (c Cluster) groupSettings(ctx context.Context, id string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.DescribeGroups.Int16(), 5) // later ones have no permissions for an unused id
	client, err := c.client(kgo.MaxVersions(versions))
	if err != nil {
		return nil
	}
	defer client.Close()
	describe := kmsg.NewPtrDescribeGroupsRequest()
	describe.Groups, describe.IncludeAuthorizedOperations = []string{id}, true
	if d, err := describe.RequestWith(ctx, watched{client}); err != nil || len(d.Groups) != 1 ||
		d.Groups[0].AuthorizedOperations&(1<<kmsg.ACLOperationDescribeConfigs) == 0 {
		return nil
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: id}}
	resp, err := req.RequestWith(ctx, watched{client})
	if err != nil || len(resp.Resources) != 1 || resp.Resources[0].ErrorCode != 0 {
		return nil
	}
	set := map[string]string{}
	for _, entry := range resp.Resources[0].Configs {
		if entry.Source == kmsg.ConfigSourceGroupConfig && entry.Value != nil {
			set[entry.Name] = *entry.Value
		}
	}
	return set
}

// rangeProgress says where a share group is in a range, and how many offsets it has not finished.
type rangeProgress struct{ start, lag int64 }

// queueProgress leaves out the ranges in which the group has not begun.
func (s *scan) queueProgress(ctx context.Context, id string, ranges []int32) (map[int32]rangeProgress, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: id,
		Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: s.topic, Partitions: ranges}}}}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	progress := map[int32]rangeProgress{}
	for _, g := range resp.Groups {
		err = kerr.ErrorForCode(g.ErrorCode)
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if p.StartOffset >= 0 {
					progress[p.Partition] = rangeProgress{p.StartOffset, max(p.Lag, 0)}
				}
			}
		}
	}
	return progress, err
}

// beginsAtEnd reports whether the first fetch of a new group is known to skip the records of the topic.
func (w *worker) beginsAtEnd(ctx context.Context, cluster Cluster) bool {
	if slices.Max(append(slices.Collect(maps.Values(w.ends)), 0)) == 0 {
		return false
	}
	set := cluster.groupSettings(ctx, w.query.Group)
	settings := share.Parse(set)
	return set != nil && !settings.Earliest && settings.Back < 0
}
