//go:build cluster

package upgrade

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/internal/release"
)

// The tests of package fsm compare this build with recordings of each release, so they need no Git history. This test
// checks that the recordings are the release's own. It writes them if they are missing.
func TestRecordings_ComeFromTheReleases(t *testing.T) {
	for _, r := range release.Tested() {
		if r.Format == 1 {
			t.Logf("package format1 has the recordings of release %s", r)
			continue
		}
		dir := filepath.Join("../../fsm/testdata/releases", r.Commit)
		keys := mustRead(t, filepath.Join(r.Source(t), "fsm/testdata/keys.golden"))
		logs := record(t, r, "fsm", "record_test.go.txt")
		if r.Has(feature.Transactions) {
			logs = append(logs, record(t, r, "fsm", "transactions_test.go.txt")...)
		}
		if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
			writeRecordings(t, dir, keys, logs)
			t.Fatalf("release %s had no recordings: commit %s", r, dir)
		}
		if !bytes.Equal(keys, mustRead(t, filepath.Join(dir, "keys"))) || !bytes.Equal(logs, unzip(t, dir+"/logs.gz")) {
			t.Errorf("%s differs from what release %s writes: delete it, and run this test again", dir, r)
		}
	}
}

// The same for the tests of package feature.
func TestRecordings_OfFeaturesComeFromTheReleases(t *testing.T) {
	for _, r := range release.Tested() {
		if r.Level == feature.First {
			t.Logf("release %s has no table of features", r)
			continue
		}
		file := filepath.Join("../../internal/base/feature/testdata/releases", r.Commit)
		pkg := "internal/base/feature"
		if _, err := os.Stat(filepath.Join(r.Source(t), pkg)); err != nil {
			pkg = "internal/feature" // up to 0.4
		}
		features := record(t, r, pkg, "features_test.go.txt")
		if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) {
			if err := os.WriteFile(file, features, 0o644); err != nil {
				t.Fatal(err)
			}
			t.Fatalf("release %s had no recording: commit %s", r, file)
		}
		if !bytes.Equal(features, mustRead(t, file)) {
			t.Errorf("%s differs from what release %s writes: delete it, and run this test again", file, r)
		}
	}
}

// A golden file of a release pins bytes that users have stored. A new format gets a new file.
func TestGoldenFiles_OfEveryReleaseAreUnchanged(t *testing.T) {
	for _, r := range release.Rolling() {
		source, compared := r.Source(t), 0
		for _, dir := range []string{"storage", "storage/*", "transport", "cluster/*"} {
			paths, err := filepath.Glob(filepath.Join(source, dir, "testdata/*.golden"))
			if err != nil {
				t.Fatal(err)
			}
			for _, path := range paths {
				if name := path[len(source)+1:]; !bytes.Equal(mustRead(t, path), mustRead(t, "../../"+name)) {
					t.Errorf("%s differs from that of release %s: a changed format needs a feature and a new version", name, r)
				}
				compared++
			}
		}
		if compared == 0 {
			t.Errorf("found no golden file in release %s", r)
		}
	}
}

// record runs a file of testdata as a test in a package of the release, and returns what it writes.
func record(t *testing.T, r release.Release, pkg, file string) []byte {
	t.Helper()
	source := r.Source(t)
	recorder, err := filepath.Abs(filepath.Join("testdata", file))
	if err != nil {
		t.Fatal(err)
	}
	dir, err := r.Cached("recording", []string{recorder}, func(dir string) error {
		overlay := filepath.Join(dir, "overlay.json")
		text := fmt.Sprintf(`{"Replace": {%q: %q}}`, filepath.Join(source, pkg, "record_test.go"), recorder)
		if err := os.WriteFile(overlay, []byte(text), 0o600); err != nil {
			return err
		}
		return external.Run(source, "env", "VTOP_RECORD="+filepath.Join(dir, "out"), external.GoFlags("-buildvcs=false"),
			"go", "test", "-overlay", overlay, "-vet=off", "-count=1", "-run", "^TestRecord$", "./"+pkg)
	})
	if err != nil {
		t.Fatal(err)
	}
	return mustRead(t, filepath.Join(dir, "out"))
}

func writeRecordings(t *testing.T, dir string, keys, logs []byte) {
	t.Helper()
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, err := w.Write(logs)
	if err := errors.Join(err, w.Close(), os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/keys", keys, 0o644),
		os.WriteFile(dir+"/logs.gz", zipped.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func unzip(t *testing.T, path string) []byte {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(mustRead(t, path)))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
