package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// choose returns the point that a request selects by the keys alone, and all points of its cluster, even if none of
// them fits. self is the target cluster.
func choose(keys []archive.PointKey, self vtop.ClusterID,
	req adminapi.RestoreRequest) (chosen archive.PointKey, all []archive.PointKey, err error) {
	if req.Point != "" {
		i := slices.IndexFunc(keys, func(k archive.PointKey) bool { return k.Name() == req.Point })
		if i < 0 {
			return chosen, nil, refusef("the store has no point %q: see vtopctl backup list --from", req.Point)
		}
		return keys[i], ofCluster(keys, keys[i].Cluster), nil
	}
	if all, err = chooseCluster(keys, self, len(req.Topics) > 0); err != nil {
		return chosen, nil, err
	}
	complete := slices.DeleteFunc(slices.Clone(all), func(k archive.PointKey) bool { return k.Partial })
	if len(complete) == 0 {
		return chosen, all, refusef("all points are partial, so transactions may be torn. To accept that, use --point %s",
			all[len(all)-1].Name())
	}
	for _, key := range slices.Backward(complete) {
		if req.At.IsZero() || key.At <= req.At.UnixMilli() {
			return key, all, nil
		}
	}
	return chosen, all, refusef("%s is before the first complete point, which is of %s",
		archive.TimeText(req.At.UnixMilli()), archive.TimeText(complete[0].At))
}

// chooseCluster returns the points of the only cluster that can be meant. Single topics come from the target's own
// backups if the store has any. A complete restore does so only if it has no others, because the target is empty.
func chooseCluster(keys []archive.PointKey, self vtop.ClusterID, topics bool) ([]archive.PointKey, error) {
	own := ofCluster(keys, self)
	if len(own) == len(keys) || topics && len(own) > 0 {
		return own, nil
	}
	last := map[vtop.ClusterID]archive.PointKey{}
	for _, key := range keys {
		last[key.Cluster] = key
	}
	delete(last, self)
	var choices []string
	for _, key := range slices.Backward(keys) {
		if last[key.Cluster] != key {
			continue
		}
		if len(last) == 1 {
			return ofCluster(keys, key.Cluster), nil
		}
		choices = append(choices, fmt.Sprintf("%s (until %s)", key.Cluster, archive.TimeText(key.At)))
	}
	return nil, refusef("the store has the backups of %d clusters; choose one with --cluster: %s", len(choices),
		strings.Join(choices, ", "))
}

func ofCluster(keys []archive.PointKey, id vtop.ClusterID) []archive.PointKey {
	return slices.DeleteFunc(slices.Clone(keys), func(k archive.PointKey) bool { return k.Cluster != id })
}

// findTopic returns the topic that had a name at the time of a point. Failing that, it returns the last one of that
// name that was deleted, if the point has it.
func findTopic(p *archive.Point, name string) (found *archive.Topic) {
	for i := range p.Contents {
		t := &p.Contents[i]
		if t.Name == name {
			return t
		}
		// The names end with Raft indexes, and are sorted as texts.
		if former, _ := fsm.FormerName(t.Name); former == name && (found == nil || len(t.Name) >= len(found.Name)) {
			found = t
		}
	}
	return found
}

// lacksTopic is the error for a topic that a point lacks. It names the last of the points that has it.
func lacksTopic(ctx context.Context, store objstore.Store, p *archive.Point, all []archive.PointKey,
	name string) error {
	summaries, err := archive.ReadSummaries(ctx, store, all)
	for _, s := range slices.Backward(summaries) {
		for stored := range s.Names {
			if former, _ := fsm.FormerName(stored); former != name {
				continue
			}
			if s.Key() == p.Key() {
				return refusef("topic %q was purged from the backups", name)
			}
			return refusef("the point of %s has no topic %q; the last one that has it is --point %s", archive.TimeText(p.At),
				name, s.Key().Name())
		}
	}
	if err != nil {
		return refusef("the point of %s has no topic %q, and not all others could be read: %w", archive.TimeText(p.At), name,
			err)
	}
	return refusef("no point of cluster %s has a topic %q", p.Cluster, name)
}
