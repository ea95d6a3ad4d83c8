package staging

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

// PrepareAdoption checks that all given segments are complete and that state is the producer state at the base of the
// first one. It then closes the area, removes every other segment, and adds the generation to the names of compacted
// segments. If a check fails, nothing changes.
func (a *Area) PrepareAdoption(segments []Ref, state []byte, limits producers.Limits) error {
	staged := map[vtop.Offset]Segment{}
	for _, seg := range a.Segments() {
		staged[seg.Base] = seg
	}
	for _, want := range segments {
		got := staged[want.Base]
		if !got.Complete || got.End != want.End || got.Bytes != want.Bytes || got.Root != want.Root {
			return fmt.Errorf("%w: segment %d to %d with root %x is not completely staged", vtop.ErrNotReady, want.Base,
				want.End, want.Root)
		}
		delete(staged, want.Base)
	}
	if len(segments) > 0 && (segments[0].Base > 0 || len(state) > 0) { // an empty state at offset 0 needs no proof
		if err := a.checkProducers(segments[0], state, limits); err != nil {
			return err
		}
	}
	a.Close()
	for base := range staged {
		if err := a.removeStaged(base); err != nil {
			return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
		}
	}
	for _, seg := range segments {
		if err := a.addGeneration(seg.Base); err != nil {
			return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
		}
	}
	return nil
}

// addGeneration gives a segment's files the names that they have in a replica. An area holds one segment per base, so
// its own names have no generation.
func (a *Area) addGeneration(base vtop.Offset) error {
	m, err := a.manifestOf(base)
	if err != nil || m.Generation == 0 {
		return err
	}
	for _, suffix := range []string{layout.Log, layout.Manifest} {
		if err := a.cfg.FS.Rename(a.path(base, suffix), filepath.Join(a.dir, m.Name().File(suffix))); err != nil {
			return err
		}
	}
	return nil
}

// dropGenerations undoes addGeneration after an adoption that was not committed. It returns the sorted file names.
func (a *Area) dropGenerations() ([]string, error) {
	files, err := a.cfg.FS.ReadDir(a.dir)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		suffix := filepath.Ext(file)
		if name, ok := manifest.ParseName(file, suffix); ok && name.Generation > 0 {
			err := a.cfg.FS.Rename(filepath.Join(a.dir, file), a.path(name.Base, suffix))
			if err := errors.Join(err, a.cfg.FS.SyncDir(a.dir)); err != nil {
				return nil, err
			}
		}
	}
	return a.cfg.FS.ReadDir(a.dir)
}

// checkProducers replays the first segment on top of the given producer state. The result must equal the state in the
// segment's manifest. Anything that this cannot verify is trusted, just as a reset trusts the leader.
func (a *Area) checkProducers(first Ref, encoded []byte, limits producers.Limits) error {
	m, err := a.manifestOf(first.Base)
	if err != nil || m.Generation > 0 { // compacted batches no longer imply the state
		return err
	}
	state, err := producers.Decode(limits, encoded)
	if err != nil {
		return err
	}
	f, err := a.cfg.FS.Open(a.path(first.Base, layout.Log))
	if err != nil {
		return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	defer f.Close()
	var aborts []producers.Abort
	if _, err := manifest.Walk(f, m.Size, first.Base, func(_ int64, b batch.Batch) error {
		if abort, ok := state.Apply(b); ok {
			aborts = append(aborts, abort)
		}
		return nil
	}); err != nil {
		return fmt.Errorf("segment %d: %w", first.Base, err)
	}
	if !bytes.Equal(state.EncodeWith(aborts), m.Producers) && (state.Len() > 0 || len(m.Producers) > 0) {
		return fmt.Errorf("%w: the producer state at %d is inconsistent with the manifest of segment %d", vtop.ErrDamaged,
			first.Base, first.Base)
	}
	return nil
}

// Held is a staged segment that no other goroutine can change until Release.
type Held struct {
	area *Area
	seg  *stagedSegment
}

// Hold locks a segment so that the caller can move it into a replica. Errors: vtop.ErrNotReady (not staged), ErrClosed.
func (a *Area) Hold(base vtop.Offset) (Held, error) {
	seg, err := a.lockSegment(base, false)
	return Held{a, seg}, err
}

// Release unlocks the segment.
func (h Held) Release() { h.seg.io.Unlock() }

// Path returns the data file of the segment, once it is complete.
func (h Held) Path() string { return h.area.path(h.seg.info.Base, layout.Log) }

// Remove durably deletes the segment's remaining files from the area.
func (h Held) Remove() error {
	h.area.forget(h.seg)
	return errors.Join(h.area.removeStaged(h.seg.info.Base), h.area.cfg.FS.SyncDir(h.area.dir))
}

// Verify checks that the segment is complete and that its data matches root. It returns the manifest.
func (h Held) Verify(root [32]byte) (*manifest.Manifest, error) {
	a, seg, base := h.area, h.seg, h.seg.info.Base
	if !seg.info.Complete || seg.info.Root != root {
		return nil, fmt.Errorf("%w: no complete segment with root %x is staged", vtop.ErrNotReady, root)
	}
	m, err := a.manifestOf(base)
	if err == nil && m.Root != root {
		err = fmt.Errorf("%w: the staged manifest has root %x, want %x", vtop.ErrDamaged, m.Root, root)
	}
	if err != nil {
		return nil, err
	}
	f, err := a.cfg.FS.Open(a.path(base, layout.Log))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	defer f.Close()
	if bad := m.Verify(f, m.Size); len(bad) > 0 {
		return nil, bad[0]
	}
	return m, nil
}

// manifestOf reads the manifest of a complete segment.
func (a *Area) manifestOf(base vtop.Offset) (*manifest.Manifest, error) {
	return layout.ReadManifest(a.cfg.FS, a.path(base, layout.Manifest), base)
}
