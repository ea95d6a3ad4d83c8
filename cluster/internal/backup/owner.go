package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

var (
	errCopy    = errors.New("the store has points with this cluster's id that it does not know")
	errMissing = errors.New("the store lacks a point")
	// errOtherStore keeps a mount point without its volume from filling the disk below it.
	errOtherStore = errors.New("the store has none of this cluster's points. Check --store, and that its volume is " +
		"mounted. If the points are lost, or to begin again in an empty store, run vtopctl store claim")
)

// settleTime is how long a cluster that may be a copy gives its original to write a point, before it deletes anything.
func (s *Config) settleTime() time.Duration { return 3 * s.Interval }

// untilSureOf returns the time until this process would have noticed an original with which it shares what existed at a
// time, in Unix milliseconds.
func (s *Service) untilSureOf(at int64) time.Duration {
	if s.claimed.Load() || at >= s.Started.UnixMilli() {
		return 0
	}
	return s.settleTime() - s.onFor()
}

// listOwnPoints returns the cluster's points in the store. It fails unless they agree with a state.
func listOwnPoints(ctx context.Context, store objstore.Store, st *fsm.State) ([]archive.PointKey, error) {
	keys, err := archive.ListPoints(ctx, store, st.Cluster().ID)
	return keys, cmp.Or(err, checkOwner(st.Backups(), keys))
}

func checkOwner(b fsm.Backups, keys []archive.PointKey) error {
	if others := foreign(b, keys); len(others) > 0 {
		return fmt.Errorf("%w, such as %s. Stop any copy of this cluster, then run vtopctl store claim", errCopy,
			others[len(others)-1].Name())
	}
	if len(b.Points) > 0 && len(keys) == 0 {
		return errOtherStore
	}
	return nil
}

// checkComplete returns an error for a kept point that the store does not list.
func checkComplete(b fsm.Backups, cluster vtop.ClusterID, keys []archive.PointKey) error {
	for _, p := range b.Points {
		if key := archive.KeyOf(cluster, p); !slices.Contains(keys, key) {
			return fmt.Errorf("%w: %s. Put it back, or run vtopctl store claim", errMissing, key.Name())
		}
	}
	return nil
}

// listBetween lists the cluster's points on any node, while the Raft leader may add and delete some. It returns the
// state after the list, and only the disagreements that hold both before and after it.
func (s *Service) listBetween(ctx context.Context) (keys []archive.PointKey, st *fsm.State, disagreement, err error) {
	before := s.Machine.State().Backups()
	keys, err = archive.ListPoints(ctx, s.Store, s.Cluster())
	err, st = cmp.Or(err, s.CatchUp(ctx)), s.Machine.State()
	if disagreement = checkOwner(before, keys); errors.Is(disagreement, errCopy) {
		disagreement = checkOwner(st.Backups(), foreign(before, keys))
	}
	return keys, st, disagreement, err
}

// foreign returns the points in the store that the metadata does not know.
func foreign(b fsm.Backups, keys []archive.PointKey) []archive.PointKey {
	known := setOf(b.Abandoned, b.Expired, []uint64{b.Open.ID})
	for _, p := range b.Points {
		known[p.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(keys), func(k archive.PointKey) bool { return known[k.ID] })
}

func setOf(lists ...[]uint64) map[uint64]bool { return keySet(slices.Concat(lists...)) }

// AwaitsClaim reports whether the store has points that the cluster does not know.
func AwaitsClaim(b fsm.Backups) bool { return strings.HasPrefix(b.Stuck, errCopy.Error()) }

// isDisagreement reports whether the text of an error comes from comparing the store's list with the metadata.
func isDisagreement(text string) bool {
	return strings.HasPrefix(text, errCopy.Error()) || strings.HasPrefix(text, errMissing.Error())
}
