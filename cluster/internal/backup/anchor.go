package backup

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// An attempt names one object, its anchor, that a node must find in its own store before it uploads. Otherwise a node
// with another store, such as a mount point without its volume, would fill that with every attempt.

// placeAnchor chooses the last point. Without one, it writes a probe, which remove or the next sweep deletes.
func (a *attempt) placeAnchor(ctx context.Context, st *fsm.State) (remove func(), _ error) {
	if a.stock.last != nil {
		a.anchor = archive.KeyOf(a.Cluster(), st.Backups().Last).String()
		return func() {}, nil
	}
	a.anchor = a.newProbeKey(time.UnixMilli(0))
	return func() { _ = a.Store.Delete(ctx, a.anchor) }, objstore.PutBytes(ctx, a.Store, a.anchor, []byte(a.anchor))
}

// findAnchor looks for the anchor of an order, once for each index.
func (u *uploader) findAnchor(ctx context.Context, o *order) error {
	if u.anchored.Load() == o.Index {
		return nil
	}
	if err := u.lookFor(ctx, o.Anchor); err != nil {
		return storeError{err}
	}
	u.anchored.Store(o.Index)
	return nil
}
