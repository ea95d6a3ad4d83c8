package storage

import (
	"bytes"
	"io"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

// readSealed reads an entire segment.
func readSealed(s *Store, w staging.Ref) ([]byte, error) {
	r, err := s.OpenSealed(testRange(0), w.Base, w.Root)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.NewSectionReader(r, 0, r.Size()))
}

// F7: a reader can finish a segment that retention has deleted. The space is freed when the reader closes.
func TestSealedReader_FinishesUnderRetention(t *testing.T) {
	ld := newLeader(t, 200)
	w := ld.all[0]
	r, err := ld.s.OpenSealed(testRange(0), w.Base, w.Root)
	ok(t, err)
	ok(t, ld.l.SetLogStart(ld.l.End()))
	_, err = readSealed(ld.s, w)
	wantErr(t, err, ErrNoSegment)
	got, err := io.ReadAll(io.NewSectionReader(r, 0, r.Size()))
	if err != nil || int64(len(got)) != w.Bytes {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	before, _, err := ld.fs.Free(testDir)
	ok(t, err)
	ok(t, r.Close())
	ok(t, r.Close())
	if after, _, err := ld.fs.Free(testDir); err != nil || after < before+uint64(w.Bytes) {
		t.Fatalf("free: %d before the reader closed, %d after, %v", before, after, err)
	}
}

// Reads at any position and of any length return the file's content.
func TestSealedReader_AnyRead(t *testing.T) {
	ld := bigLeader(t, 9)
	w := ld.all[0]
	want, err := vfs.ReadFile(ld.fs, ld.l.path(w.Base, layout.Log), 1<<30)
	ok(t, err)
	if len(want) <= 2*manifest.ChunkSize {
		t.Fatalf("%d bytes are too few chunks", len(want))
	}
	r, err := ld.s.OpenSealed(testRange(0), w.Base, w.Root)
	ok(t, err)
	rng := newRand(5)
	for range 60 {
		off := rng.IntN(len(want) + 100)
		if rng.IntN(3) == 0 {
			off = off / manifest.ChunkSize * manifest.ChunkSize
		}
		p := make([]byte, []int{0, 1, 5000, manifest.ChunkSize, 2*manifest.ChunkSize + 3}[rng.IntN(5)])
		n, err := r.ReadAt(p, int64(off))
		whole := off+len(p) <= len(want)
		if whole && (n != len(p) || err != nil) || !whole && err != io.EOF {
			t.Fatalf("read of %d at %d: %d, %v", len(p), off, n, err)
		}
		if off < len(want) && !bytes.Equal(p[:n], want[off:off+n]) {
			t.Fatalf("wrong data at %d", off)
		}
	}
	if r.Info().Base != w.Base || r.Size() != w.Bytes || r.ReplicaID() != 1 {
		t.Fatalf("%+v", r.Info())
	}
	ok(t, r.Close())
	_, err = r.ReadAt(make([]byte, 1), 0)
	wantErr(t, err, vtop.ErrClosed)
}

// A read that touches a corrupt chunk returns no data, and the segment becomes a hole (I9).
func TestSealedReader_NeverServesDamage(t *testing.T) {
	for _, at := range []int64{0, manifest.ChunkSize + 5, -1} {
		var reported []Damage
		ld := bigLeader(t, 9)
		ld.s.opt.OnDamage = func(d Damage) { reported = append(reported, d) }
		w := ld.all[0]
		flipInPlace(t, ld.fs, ld.l.path(w.Base, layout.Log), at)
		r, err := ld.s.OpenSealed(testRange(0), w.Base, w.Root)
		ok(t, err)
		place := (at + w.Bytes) % w.Bytes
		buf := bytes.Repeat([]byte{0xee}, 10)
		n, err := r.ReadAt(buf, max(place-3, 0))
		wantErr(t, err, vtop.ErrDamaged)
		if n != 0 {
			t.Fatalf("%d bytes of a bad chunk", n)
		}
		ok(t, r.Close())
		if len(reported) != 1 || !reported[0].Hole || reported[0].Base != w.Base || ld.l.Info().State != StateHoles {
			t.Fatalf("reported %+v, %+v", reported, ld.l.Info())
		}
		_, err = readSealed(ld.s, w)
		wantErr(t, err, vtop.ErrDamaged)
		_, err = ld.s.ReadManifest(testRange(0), w.Base, w.Root)
		wantErr(t, err, vtop.ErrDamaged)
	}
}

// flipInPlace changes a bit of a file without making a new one.
func flipInPlace(t testing.TB, fsys vfs.FS, name string, at int64) {
	t.Helper()
	f, err := fsys.OpenRW(name)
	ok(t, err)
	defer f.Close()
	size, err := f.Size()
	ok(t, err)
	b := make([]byte, 1)
	at = (at + size) % size
	_, err = f.ReadAt(b, at)
	ok(t, err)
	b[0] ^= 0x10
	_, err = f.WriteAt(b, at)
	ok(t, err)
	ok(t, f.Sync())
}

// OpenSealed rejects segments that are not sealed or don't match the request, each with its own error.
func TestOpenSealed_Refusals(t *testing.T) {
	ld := newLeader(t, 100)
	root := ld.all[0].Root
	for _, c := range []struct {
		name string
		open func() error
		want error
	}{
		{"another root", func() error { _, err := readSealed(ld.s, staging.Ref{Base: 0, Root: [32]byte{1}}); return err },
			ErrWrongRoot},
		{"the tail", func() error { _, err := readSealed(ld.s, staging.Ref{Base: ld.l.tailBase(), Root: root}); return err },
			ErrNoSegment},
		{"inside a segment", func() error { _, err := readSealed(ld.s, staging.Ref{Base: 1, Root: root}); return err },
			ErrNoSegment},
		{"no such range", func() error { _, err := ld.s.OpenSealed(testRange(3), 0, root); return err },
			vtop.ErrUnknownRange},
	} {
		t.Run(c.name, func(t *testing.T) { wantErr(t, c.open(), c.want) })
	}
}

// A missing or corrupt manifest, or a missing data file, makes the segment a hole.
func TestOpenSealed_FilesGone(t *testing.T) {
	for _, suffix := range []string{layout.Log, layout.Manifest} {
		for _, how := range []string{"removed", "flipped"} {
			if suffix == layout.Log && how == "flipped" {
				continue
			}
			ld := newLeader(t, 100)
			ld.s.files.drop(ld.l.segs[0])
			name := ld.l.path(0, suffix)
			if how == "removed" {
				ok(t, ld.fs.Remove(name))
			} else {
				edit(t, ld.fs, name, flip(30))
			}
			_, err := readSealed(ld.s, ld.all[0])
			wantErr(t, err, vtop.ErrDamaged)
			if holes := ld.l.Holes(); len(holes) != 1 || holes[0].Base != 0 || ld.l.Info().State != StateHoles {
				t.Fatalf("%s %s: %+v", suffix, how, holes)
			}
		}
	}
}
