package archive

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/objstore"
)

// storedDir has the stores that releases have written. TestStored in test/backup makes and restores them.
const storedDir = "../../test/backup/testdata"

// stored returns the objects of those stores whose key has the given part.
func stored(t testing.TB, part string) (objects [][]byte) {
	err := filepath.WalkDir(storedDir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && strings.Contains(path, part) {
			var b []byte
			b, err = os.ReadFile(path)
			objects = append(objects, b)
		}
		return err
	})
	if err != nil || len(objects) == 0 {
		t.Fatalf("found %d objects in %s: %v", len(objects), storedDir, err)
	}
	return objects
}

// copyOfStored returns a store that the test may change, and its last point.
func copyOfStored(t *testing.T) (objstore.Store, PointKey) {
	dir := t.TempDir()
	err := os.CopyFS(dir, os.DirFS(storedDir+"/store-1"))
	store, _ := objstore.Open(dir, objstore.Options{}) // a directory always opens
	keys, listed := ListPoints(t.Context(), store, vtop.ClusterID{})
	if err != nil || len(keys) == 0 {
		t.Fatal(err, listed)
	}
	return store, keys[len(keys)-1]
}

func TestFrame_EveryChangedByteIsDamage(t *testing.T) {
	b := stored(t, "/points/")[0]
	if _, err := decodePoint(bytes.NewReader(b)); err != nil {
		t.Fatal(err)
	}
	for i := range b {
		changed := bytes.Clone(b)
		changed[i] ^= 1
		for _, bad := range [][]byte{changed, b[:i]} {
			if _, err := decodePoint(bytes.NewReader(bad)); !errors.Is(err, vtop.ErrDamaged) {
				t.Fatalf("byte %d: %v", i, err)
			}
		}
	}
}

func TestHold_OutlivesItsPoint(t *testing.T) {
	store, key := copyOfStored(t)
	ctx, hold := t.Context(), Hold{Point: key, Restore: 7, At: 1000}
	if err := errors.Join(hold.Write(ctx, store, key.String()), store.Delete(ctx, key.String())); err != nil {
		t.Fatal(err)
	}
	if p, err := ReadHeldPoint(ctx, store, key); err != nil || p.Key() != key {
		t.Errorf("the held point: %v", err)
	}
	if err := (Hold{Point: key, Restore: 8}).Write(ctx, store, key.String()); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("a hold on a deleted point gives %v", err)
	}
	if hold.Expired(time.UnixMilli(1000).Add(HoldTime)) || !hold.Expired(time.UnixMilli(1001).Add(HoldTime)) {
		t.Error("the hold does not last for HoldTime")
	}
}

// The fuzzers put a valid frame around their input, because none would get past the hash.
func FuzzPoint(f *testing.F) {
	for _, b := range stored(f, "/points/") {
		f.Add(b[frameHead : len(b)-hashSize])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		p, err := decodePoint(bytes.NewReader(frame(pointMagic, body)))
		if err != nil {
			if !errors.Is(err, vtop.ErrDamaged) {
				t.Fatal(err)
			}
			return
		}
		for _, r := range p.Ranges() {
			if r.End() < r.LogStart {
				t.Fatalf("a range ends at %d, below its start %d", r.End(), r.LogStart)
			}
		}
	})
}

func FuzzHeader(f *testing.F) {
	for _, b := range stored(f, "/segments/") {
		body, err := readFrame(bytes.NewReader(b), objectMagic)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if h, err := readHeader(bytes.NewReader(frame(objectMagic, body))); err == nil && h.Manifest == nil {
			t.Fatal("a header has no manifest")
		}
	})
}

// A sweep deletes only keys that it can parse, so no parser may accept another kind of key.
func FuzzKeys(f *testing.F) {
	point := PointKey{Cluster: vtop.ClusterID{1}, At: 2, Index: 3, ID: 4, Partial: true}
	kinds := func(key string) (n int) {
		_, a := ParsePointKey(key)
		_, b := ParseObjectKey(key)
		_, c := parseHold(key)
		_, d := parsePurge(key)
		for _, ok := range []bool{a, b, c, d} {
			if ok {
				n++
			}
		}
		return n
	}
	for _, key := range []string{point.String(), Hold{point, 5, 6}.String(),
		Purge{point.Cluster, vtop.TopicID{7}, 8}.String(),
		ObjectKey{Cluster: point.Cluster, Range: vtop.Range{Topic: vtop.TopicID{7}, Index: 1}, Base: 9}.String()} {
		if f.Add(key); kinds(key) != 1 || kinds(key+".bak") != 0 {
			f.Errorf("%s, or a copy of it, is parsed wrongly", key)
		}
	}
	f.Fuzz(func(t *testing.T, key string) {
		if kinds(key) > 1 {
			t.Errorf("%q is of two kinds", key)
		}
	})
}
