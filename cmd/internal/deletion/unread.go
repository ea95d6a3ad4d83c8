package deletion

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// countUnread finds the groups whose committed offsets are before the end of the loss in a range.
func (p *Preview) countUnread(ctx context.Context, node *adminapi.Client, ends map[int32]int64) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	var err error
	if p.Unread, err = unreadByRange(ctx, node, p.Topic, ends); err != nil && ctx.Err() == nil {
		p.Unread, err = unreadByGroup(ctx, node, p.Topic, ends)
	}
	if err != nil {
		p.UnreadUnknown = err.Error()
	}
}

func unreadByRange(ctx context.Context, node *adminapi.Client, topic string,
	ends map[int32]int64) (map[string]int64, error) {
	return sumCounts(slices.Collect(maps.Keys(ends)), func(index int32) (map[string]int64, error) {
		return adminapi.CountLocalUnread.Call(ctx, node, adminapi.LocalUnreadRequest{
			RangeRequest: adminapi.RangeRequest{Topic: topic, Range: index}, Before: ends[index], Forward: true})
	})
}

// unreadByGroup is for a node of a release without CountLocalUnread. It needs a call for each group of the cluster.
func unreadByGroup(ctx context.Context, node *adminapi.Client, topic string,
	ends map[int32]int64) (map[string]int64, error) {
	groups, err := adminapi.ListGroups.Call(ctx, node, adminapi.None{})
	if err != nil {
		return nil, err
	}
	return sumCounts(groups, func(g adminapi.Group) (map[string]int64, error) {
		detail, err := adminapi.GetGroup.Call(ctx, node, adminapi.GroupRequest{ID: g.Group})
		if err != nil {
			return nil, err
		}
		unread := map[string]int64{}
		for _, o := range detail.CommittedDetail {
			if n := ends[o.Range] - max(o.Offset, o.LogStart); o.Topic == topic && o.Offset >= 0 && n > 0 {
				unread[g.Group] += n
			}
		}
		return unread, nil
	})
}

// sumCounts adds up the counts of all items by group. It also returns the first error.
func sumCounts[T any](items []T, count func(T) (map[string]int64, error)) (map[string]int64, error) {
	counts, errs := make([]map[string]int64, len(items)), make([]error, len(items))
	parallel.ForPeers(len(items), func(i int) { counts[i], errs[i] = count(items[i]) })
	sum := map[string]int64{}
	for _, byGroup := range counts {
		for group, n := range byGroup {
			sum[group] += n
		}
	}
	return sum, cmp.Or(errs...)
}
