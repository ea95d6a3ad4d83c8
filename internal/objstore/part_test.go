package objstore

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/storage/vfs"
)

func TestGetPart_ReturnsExactlyThoseBytes(t *testing.T) {
	ignoresRange := func(_ http.ResponseWriter, r *http.Request) bool {
		r.Header.Del("Range")
		return false
	}
	for name, s := range map[string]Store{"bucket": serve(t, 0, nil), "directory": directory{vfs.OS(), t.TempDir()},
		"bucket that ignores ranges": serve(t, 0, ignoresRange)} {
		if err := put(t, s, "a/digits", "0123456789"); err != nil {
			t.Fatal(err)
		}
		for want, at := range map[string][2]int64{"0": {0, 1}, "3456": {3, 4}, "89": {8, 5}, "": {12, 3}} {
			r, err := s.GetPart(t.Context(), "a/digits", at[0], at[1])
			if err != nil {
				t.Fatalf("%s: %v: %v", name, at, err)
			}
			if got, err := io.ReadAll(r); string(got) != want || errors.Join(err, r.Close()) != nil {
				t.Errorf("%s: %v gives %q, %v; want %q", name, at, got, err, want)
			}
		}
		if _, err := s.GetPart(t.Context(), "a/none", 0, 1); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s: a missing object gives %v", name, err)
		}
	}
}

func TestGetPart_RefusesOtherBytes(t *testing.T) {
	s := serve(t, 0, func(_ http.ResponseWriter, r *http.Request) bool {
		r.Header.Set("Range", "bytes=1-2")
		return false
	})
	if err := put(t, s, "a/digits", "0123456789"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.GetPart(t.Context(), "a/digits", 4, 2); err == nil || !strings.Contains(err.Error(), "bytes 1-2") {
		t.Errorf("got %v, want an error that quotes the range", err)
	}
}
