package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// stock has the objects that a new point may refer to, because no sweep can delete them: those of the last point,
// and the segments that were uploaded since. It leaves out those that a list has shown to be missing.
type stock struct {
	stored *listing
	last   map[vtop.Range]*archive.Range

	mu    sync.Mutex
	newer map[segmentID]upload
}

type segmentID struct {
	r    vtop.Range
	root [32]byte
}

// upload has the fields of an archive.Object that the catalogue lacks.
type upload struct {
	index, nonce uint64
	size         int64
}

// takeStock reads the last point of a state. Unless the attempt is routine, it also lists the store.
func takeStock(ctx context.Context, c *Config, st *fsm.State, routine bool) (*stock, error) {
	s := &stock{stored: newListing(st, routine), newer: map[segmentID]upload{}}
	last := st.Backups().Last
	err := s.stored.read(ctx, c.Store, func(e objstore.Entry) {
		if key, ok := archive.ParseObjectKey(e.Key); ok && !e.Unfinished && e.Size == key.Size && awaitsPoint(st, key) {
			s.add(segmentID{key.Range, key.Root}, upload{key.Index, key.Nonce, e.Size})
		}
	})
	if err != nil || !st.Backups().Keeps(last.ID) {
		return s, err
	}
	p, err := archive.ReadPoint(ctx, c.Store, archive.KeyOf(st.Cluster().ID, last))
	if err == nil {
		s.last = maps.Collect(p.Ranges())
	}
	if !archive.Lost(err) {
		return s, err
	}
	if _, err := listOwnPoints(ctx, c.Store, st); err != nil && !errors.Is(err, errCopy) {
		return nil, err
	}
	c.Log.Warn("the last point is missing or damaged: uploading all records again", "error", err)
	return s, nil
}

// add records an upload. Of several for one segment, the latest is used.
func (s *stock) add(id segmentID, u upload) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u.index >= s.newer[id].index {
		s.newer[id] = u
	}
}

// object returns the reference to a catalogued segment of a range. If the store lacks it, ok is false, and the
// reference has no key yet.
func (s *stock) object(rg *fsm.Range, seg *fsm.Segment) (o archive.Object, ok bool) {
	s.mu.Lock()
	u, ok := s.newer[segmentID{rg.ID, seg.Root}]
	s.mu.Unlock()
	// A recovery can remove a segment from the catalogue for some time, and a sweep then finds its upload dead.
	ok = ok && !recoveredAfter(rg, u.index)
	if r := s.last[rg.ID]; r != nil && !ok {
		i, found := slices.BinarySearchFunc(r.Objects, seg.Base,
			func(o archive.Object, base vtop.Offset) int { return cmp.Compare(o.Base, base) })
		if found && r.Objects[i].Root == seg.Root && !r.Objects[i].IsSlice() && s.exists(rg.ID, r.Objects[i]) {
			u, ok = upload{r.Objects[i].Index, r.Objects[i].Nonce, r.Objects[i].Size}, true
		}
	}
	return archive.Object{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root, SealedAt: seg.SealedAt,
		Generation: seg.Generation, Index: u.index, Nonce: u.nonce, Size: u.size}, ok
}

// missingBytes returns the size of the catalogued segments that the store lacks.
func (s *stock) missingBytes(st *fsm.State) (bytes int64) {
	for rg := range st.Ranges() {
		for seg := range st.Catalogue(rg.ID) {
			if _, ok := s.object(rg, seg); !ok {
				bytes += seg.Bytes
			}
		}
	}
	return bytes
}

// slices returns the slices of a range in the last point that the store still has. Do not write to them.
func (s *stock) slices(id vtop.Range) []archive.Object {
	r := s.last[id]
	if r == nil {
		return nil
	}
	found := r.Objects[max(slices.IndexFunc(r.Objects, archive.Object.IsSlice), 0):]
	unusable := func(o archive.Object) bool { return !o.IsSlice() || !s.exists(id, o) }
	if slices.ContainsFunc(found, unusable) {
		return slices.DeleteFunc(slices.Clone(found), unusable)
	}
	return found
}

// lastCopy returns a range as the last point has it, or an empty one if an object is missing.
func (s *stock) lastCopy(id vtop.Range) archive.Range {
	r := s.last[id]
	if r == nil || slices.ContainsFunc(r.Objects, func(o archive.Object) bool { return !s.exists(id, o) }) {
		return archive.Range{}
	}
	return *r
}

func (s *stock) exists(id vtop.Range, o archive.Object) bool {
	return s.stored.check(id, o) == nil
}

// recoveredAfter reports whether an operator has recovered the range after a Raft index.
func recoveredAfter(rg *fsm.Range, index uint64) bool {
	return slices.ContainsFunc(rg.LostOffsets, func(l fsm.LostOffsets) bool { return l.Index > index })
}
