package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
)

// Checks of the store, before a point relies on what earlier ones have written.

// hasVanished reports whether a list of the store's points has none of those that the cluster keeps.
func hasVanished(b fsm.Backups, keys []archive.PointKey) bool {
	return len(b.Points) > 0 && !slices.ContainsFunc(keys, func(k archive.PointKey) bool { return b.Has(k.ID) })
}

// checkSameStore refuses a store that has nothing of this cluster. It may be a directory whose volume is not mounted,
// and must not get the only copy of any record.
func (a *attempt) checkSameStore(ctx context.Context, b fsm.Backups) error {
	if len(a.sizes) > 0 {
		return nil
	}
	keys, err := archive.ListPoints(ctx, a.store, a.cluster())
	if err == nil && hasVanished(b, keys) {
		err = errors.New("it has none of this cluster's backups. Check --store, and that its volume is mounted. To begin " +
			"again in an empty store, run vtopctl store claim")
	}
	return storeFailed(err)
}

// maxFinalCheck limits what a point reads back of the topics that are deleted after it. Other backups wait meanwhile.
const maxFinalCheck = 4 << 30

// dropDamaged reads back the objects of the topics that are about to be deleted, and forgets the damaged ones. So the
// point uploads their records again while the disks still have them.
func (a *attempt) dropDamaged(ctx context.Context, st *fsm.State) error {
	var ids []segmentID
	for id := range a.usable {
		if st.Deleting(id.r.Topic) {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(x, y segmentID) int {
		return cmp.Or(x.r.Compare(y.r), slices.Compare(x.root[:], y.root[:]))
	})
	left := int64(maxFinalCheck)
	for _, id := range ids {
		o := a.usable[id]
		if o.Bytes == 0 { // known only from the list: an attempt has just uploaded it
			continue
		}
		if left -= o.Size; left < 0 {
			break
		}
		if _, err := a.maxTimeOf(ctx, id.r, o); archive.Lost(err) {
			a.Log.Error("the store has lost an object: uploading it again", "error", err)
			delete(a.usable, id)
			delete(a.sizes, o.Key(a.cluster(), id.r))
		} else if err != nil {
			return storeFailed(fmt.Errorf("read back a topic before its deletion: %w", err))
		}
	}
	return nil
}
