package archive

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/zeebo/blake3"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// storedDir has a store for each version of the format. TestStored in test/backup records and reads them.
const storedDir = "testdata"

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

func TestFrame_ANewerVersionIsNotDamage(t *testing.T) {
	b := appendFrame(nil, pointMagic, firstVersion, nil)[:frameHead]
	b[11] = lastVersion + 1
	sum := blake3.Sum256(b)
	if _, err := readFrame(bytes.NewReader(append(b, sum[:]...)), pointMagic); !errors.Is(err,
		feature.ErrNewer) || Lost(err) {
		t.Errorf("the next version gives %v", err)
	}
}

// The fuzzers put a valid frame around their input, because none would get past the hash.
func FuzzPoint(f *testing.F) {
	for _, b := range stored(f, "/points/") {
		r := bytes.NewReader(b)
		for _, magic := range []string{summaryMagic, pointMagic} {
			body, err := readFrame(r, magic)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(body)
		}
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		object := appendFrame(appendFrame(nil, summaryMagic, firstVersion, body), pointMagic, firstVersion, body)
		if _, err := decodeSummary(bytes.NewReader(object)); err != nil && !Lost(err) {
			t.Fatal(err)
		}
		p, err := decodePoint(bytes.NewReader(object))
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

func FuzzDecompress(f *testing.F) {
	f.Add(compress(bytes.Repeat([]byte("a point"), 100)))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := decompress(data); err != nil && !errors.Is(err, vtop.ErrDamaged) {
			t.Fatal(err)
		}
		if got, err := decompress(compress(data)); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%d bytes come back as %d: %v", len(data), len(got), err)
		}
	})
}

func TestCompress_ABodyLargerThanTheWindow(t *testing.T) {
	for _, size := range []int{window - 1, window, window + 1, 9 * window} {
		body := bytes.Repeat([]byte{1}, size)
		if got, err := decompress(compress(body)); err != nil || !bytes.Equal(got, body) {
			t.Errorf("%d bytes come back as %d: %v", size, len(got), err)
		}
	}
}

func TestPoint_ASliceMustLieInItsPack(t *testing.T) {
	for name, c := range map[string]struct {
		packSize, at int64
		epoch        vtop.Epoch
		valid        bool
	}{
		"the last slice": {30, 10, 1, true}, "beyond the end": {30, 11, 1, false}, "before the start": {30, -1, 1, false},
		"a position without a pack": {0, 1, 1, false}, "a sealed segment": {30, 0, vtop.NoEpoch, false},
		"a negative size": {-1 << 63, 0, 1, false},
	} {
		o := Object{End: 1, Bytes: 10, Size: 20, SliceEpoch: c.epoch, PackSize: c.packSize, At: c.at}
		p := &Point{Contents: []Topic{{Ranges: []Range{{Objects: []Object{o}}}}}}
		if err := p.check(); (err == nil) != c.valid {
			t.Errorf("%s: %v", name, err)
		}
	}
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
		if h, err := readHeader(bytes.NewReader(appendFrame(nil, objectMagic, firstVersion,
			body))); err == nil && h.Manifest == nil {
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
		_, c := ParsePurge(key)
		for _, ok := range []bool{a, b, c} {
			if ok {
				n++
			}
		}
		return n
	}
	for _, key := range []string{point.String(), ObjectKey{Slice: true}.String(),
		ObjectKey{Range: vtop.Range{Topic: vtop.TopicID{7}}, Size: 1, Index: 2, Slice: true, Pack: true}.String(),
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
