package storage

import (
	"io"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// generations lists the manifests of the compacted segments that belong to a log, in order.
type generations []*manifest.Manifest

// obsolete reports whether one of the segments has replaced the file with this name and suffix.
func (g generations) obsolete(name manifest.Name, suffix string) bool {
	i, _ := slices.BinarySearchFunc(g, name, func(m *manifest.Manifest, n manifest.Name) int {
		return m.Name().Compare(n)
	})
	if i == 0 || !g[i-1].Replaces(name) {
		return false
	}
	return suffix != layout.Producers || name.Base > g[i-1].Base // the state at a segment's base is still valid
}

// findGenerations finds the current compacted segments among the directory's files, and adds them to r.sealed. A
// compacted segment belongs to the log from the moment its data file has its name; see installation.
func (r *recovery) findGenerations(files []string) (current generations, err error) {
	var names []manifest.Name
	for _, file := range files {
		if suffix := filepath.Ext(file); suffix == layout.Log || suffix == layout.Manifest {
			if name, ok := manifest.ParseName(file, suffix); ok && name.Generation > 0 {
				names = append(names, name)
			}
		}
	}
	slices.SortFunc(names, manifest.Name.Compare)
	for _, name := range slices.Compact(names) {
		if current.obsolete(name, layout.Log) {
			continue
		}
		m, err := r.compactedManifest(name)
		if err != nil {
			return nil, err
		}
		if m == nil || m.End <= r.meta.base {
			continue
		}
		current = append(current, m)
		r.sealed[m.Base], r.sealedEnd = m, max(r.sealedEnd, m.End)
		r.end = min(r.end, m.Base) // retention may have deleted its first inputs before it was installed
	}
	return current, nil
}

// compactedManifest returns the manifest of a compacted segment. It completes an interrupted installation, and
// rebuilds a damaged or missing manifest. If the data is damaged too, it returns nil, which leaves a hole.
func (r *recovery) compactedManifest(name manifest.Name) (*manifest.Manifest, error) {
	l := r.log
	final := l.file(name, layout.Manifest)
	m, cause := l.readManifest(name)
	if cause == nil {
		return m, nil
	}
	m, err := layout.ReadManifest(l.fs, l.file(name, layout.Want), name.Base)
	if err != nil || m.Name() != name {
		l.log.Warn("manifest is damaged; scanning the segment instead", "file", final, "error", cause)
		m, err = l.rebuildManifest(name)
	}
	if isIOError(err) {
		return nil, err
	}
	if err != nil {
		l.log.Warn("ignoring a damaged compacted segment", "file", l.file(name, layout.Log), "error", err)
		return nil, nil
	}
	return m, vfs.WriteFileAtomic(l.fs, final, m.Encode())
}

// rebuildManifest computes the manifest of a compacted segment from its data and the producer snapshot at its end.
func (d *replicaDir) rebuildManifest(name manifest.Name) (*manifest.Manifest, error) {
	f, size, err := vfs.OpenSized(d.fs, d.file(name, layout.Log))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	m, err := d.manifestOf(name, f, size)
	if err != nil {
		return nil, err
	}
	return m.WithoutIndex(), nil // as in Compactor.Prepare
}

// manifestOf computes the indexed manifest of a segment of any generation. It needs the producer snapshot at the
// segment's end.
func (d *replicaDir) manifestOf(name manifest.Name, data io.ReaderAt, size int64) (*manifest.Manifest, error) {
	m, err := manifest.ComputeIndexed(data, size, name.Base, nil)
	if err != nil {
		return nil, err
	}
	state, err := d.readSnapshot(m.End)
	if err != nil {
		return nil, err
	}
	return m.Compacted(name.Generation, state), nil
}
