package verify

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/segsource"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/wait"
)

const (
	// fetchTime limits one request for a manifest or a chunk.
	fetchTime = 15 * time.Second
	// mendPause follows an attempt that has left a hole.
	mendPause = 10 * time.Second
)

// mend begins to fill the holes of a log from the replica that another node has set aside. That node is no voter, so no
// repair job copies from it. A job that makes progress is left alone.
func (v *Verifier) mend(log *storage.Log, from vtop.NodeName) {
	st, r := v.cfg.State(), log.Range()
	job, repairing := st.ActiveRepair(r, v.cfg.Self)
	if from == v.cfg.Self || len(log.Holes()) == 0 || st.Heal().Paused || repairing && job.Waiting == "" {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mending[r] {
		return
	}
	v.mending[r] = true
	v.cfg.Go(func() {
		if v.fillHoles(log, from); len(log.Holes()) > 0 {
			_ = wait.Sleep(v.ctx, mendPause)
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		delete(v.mending, r)
	})
}

func (v *Verifier) fillHoles(log *storage.Log, from vtop.NodeName) {
	holes := log.Holes()
	for seg := range v.cfg.State().Catalogue(log.Range()) {
		if !slices.ContainsFunc(holes, func(h storage.SegmentInfo) bool { return h.Base < seg.End && seg.Base < h.End }) {
			continue
		}
		fields := []any{"range", v.name(log), "base", seg.Base, "node", from}
		err := v.fill(log, segsource.Peer{Peers: v.cfg.Peers, Node: from, Timeout: fetchTime},
			segsource.Segment{Range: log.Range(), Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root})
		if err != nil {
			v.cfg.Log.Debug("cannot replace a damaged segment from a replica that was set aside",
				append(fields, "error", err)...)
		} else {
			v.cfg.Log.Info("replaced a damaged segment from a replica that was set aside", fields...)
		}
	}
}

// fill copies one segment. The store verifies it against the root (I9).
func (v *Verifier) fill(log *storage.Log, from segsource.Source, seg segsource.Segment) error {
	if err := v.turns.Acquire(v.ctx, 1); err != nil {
		return err
	}
	defer v.turns.Release(1)
	encoded, err := from.Manifest(v.ctx, seg)
	if err != nil {
		return err
	}
	pace := func(bytes, pressure int) error { return v.pacer.Take(v.ctx, bytes, pressure) }
	files := log.Compactor()
	_, err = files.Receive(seg.Root, encoded, func(w io.Writer) error { return segsource.Copy(v.ctx, w, from, seg, pace) })
	if err != nil {
		return err
	}
	if err = files.Switch(seg.Base, seg.Root); err != nil {
		_ = files.Discard(seg.Root) // the next attempt replaces what is left
	}
	return err
}

// OpenSetAside opens the data or the manifest of a sealed segment in a replica that the store has set aside. suffix is
// layout.Log or layout.Manifest. It checks the manifest and the size, and leaves the records to their receiver (I9).
func OpenSetAside(store *storage.Store, seg *fsm.Segment, suffix string) (f vfs.File, size int64, found bool) {
	fsys, dir, _ := store.Aside()
	root, name := filepath.Join(dir, layout.AsideDir), manifest.Name{Base: seg.Base, Generation: seg.Generation}
	items, _ := fsys.ReadDir(root) // what cannot be read is not found
	for _, item := range slices.Backward(items) {
		if !strings.HasPrefix(item, layout.DirName(seg.Range)+".") {
			continue
		}
		path := func(suffix string) string { return filepath.Join(root, item, name.File(suffix)) }
		m, err := layout.ReadManifest(fsys, path(layout.Manifest), seg.Base)
		if err != nil || m.Root != seg.Root {
			continue
		}
		if data, err := fsys.Stat(path(layout.Log)); err != nil || data.Size != m.Size {
			continue
		}
		if f, size, err = vfs.OpenSized(fsys, path(suffix)); err == nil {
			return f, size, true
		}
	}
	return nil, 0, false
}
