package objstore

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/vtop-log/vtop/storage/vfs"
)

const secret = "a-secret-of-the-tests"

// serve starts an S3 server. fault sees each request first, and returns true if it has answered it.
func serve(t *testing.T, stall time.Duration, fault func(http.ResponseWriter, *http.Request) bool) Store {
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	s3 := gofakes3.New(backend).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if fault == nil || !fault(w, r) {
			s3.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	s, err := Open("s3://backups/pre/fix?endpoint="+server.URL,
		Options{Keys: Keys{ID: "id", Secret: secret}, Stall: stall})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func put(t *testing.T, s Store, key, text string) error {
	return s.Put(t.Context(), key, int64(len(text)), func() io.Reader { return strings.NewReader(text) })
}

func get(t *testing.T, s Store, key string) (string, error) {
	r, err := s.Get(t.Context(), key)
	if err != nil {
		return "", err
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	return string(b), err
}

func TestStore_Contract(t *testing.T) {
	for name, s := range map[string]Store{"bucket": serve(t, 0, nil), "directory": directory{vfs.OS(), t.TempDir()}} {
		ctx := t.Context()
		if err := errors.Join(put(t, s, "a/b/one", "1"), put(t, s, "a/empty", ""), put(t, s, "ab/c", "3"),
			put(t, s, "a/gone", "4"), s.Delete(ctx, "a/gone"), s.Delete(ctx, "never/was")); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if text, err := get(t, s, "a/b/one"); text != "1" || err != nil {
			t.Errorf("%s: read %q, %v", name, text, err)
		}
		if _, err := get(t, s, "a/gone"); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s: a deleted object gives %v", name, err)
		}
		if got, err := s.List(ctx, "a"); err != nil || !slices.Equal(got, []Entry{{"a/b/one", 1}, {"a/empty", 0}}) {
			t.Errorf("%s: listed %v, %v", name, got, err)
		}
		if got, err := s.Folders(ctx); err != nil || !slices.Equal(got, []string{"a", "ab"}) {
			t.Errorf("%s: the folders are %v, %v", name, got, err)
		}
	}
}

// Many servers refuse chunked signatures and trailing checksums, and ignore conditions. One list has several pages.
func TestBucket_SendsOnlyPlainRequests(t *testing.T) {
	const objects = 1005
	s := serve(t, 0, func(_ http.ResponseWriter, r *http.Request) bool {
		for name, values := range r.Header {
			if !strings.Contains(" Authorization Content-Length Content-Md5 Content-Type User-Agent X-Amz-Date "+
				"X-Amz-Content-Sha256 ", " "+name+" ") || strings.Contains(values[0], "STREAMING") ||
				strings.Contains(values[0], secret) {
				t.Errorf("%s has the header %s: %s", r.Method, name, values)
			}
		}
		if r.Method == http.MethodPut && (r.Header.Get("Content-Md5") == "" || r.URL.RawQuery != "") {
			t.Errorf("PUT %s is not one request with Content-MD5", r.URL)
		}
		return false
	})
	for i := 0; i < objects && !t.Failed(); i++ {
		if err := put(t, s, fmt.Sprint("a/", i), "x"); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := s.List(t.Context(), "a"); err != nil || len(got) != objects {
		t.Errorf("listed %d of %d objects: %v", len(got), objects, err)
	}
}

func TestBucket_RetriesOnlyTemporaryFailures(t *testing.T) {
	var requests atomic.Int64
	s := serve(t, time.Second, func(w http.ResponseWriter, r *http.Request) bool {
		switch n := requests.Add(1); {
		case strings.HasSuffix(r.URL.Path, "/forbidden"):
			w.WriteHeader(http.StatusForbidden)
		case strings.HasSuffix(r.URL.Path, "/cut"):
			w.Header().Set("Content-Length", "10")
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			fmt.Fprint(w, "half")
		case n == 1: // accept the bytes, and never answer
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		case n == 2:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			return false
		}
		return true
	})
	if err := put(t, s, "a/b", "text"); err != nil || requests.Load() < 3 {
		t.Errorf("after %d requests: %v", requests.Load(), err)
	}
	before := requests.Load()
	if _, err := get(t, s, "forbidden"); err == nil || errors.Is(err, ErrNotFound) || requests.Load() != before+1 {
		t.Errorf("a 403 gives %v after %d requests", err, requests.Load()-before)
	}
	if _, err := get(t, s, "cut"); err == nil || errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a broken connection gives %v, which looks like a short object", err)
	}
}

// A process dies at each call. A second one repeats the work, and then the power fails.
func TestDirectory_CrashAtEveryWrite(t *testing.T) {
	text, rng := strings.Repeat("0123456789", 7000), rand.New(rand.NewPCG(1, 2))
	for at := uint64(1); ; at++ {
		fsys := vfs.NewCrashFS(at)
		if err := vfs.MkdirAllSync(fsys, "/store"); err != nil {
			t.Fatal(err)
		}
		fsys.SetHook(vfs.Fail(vfs.At(fsys.Ops()+at), vfs.ErrPowerCut))
		d := directory{fsys, "/store"}
		first, second := put(t, d, "c/points/p", text), put(t, d, "c/segments/t/0/s", text)
		deleted := d.Delete(t.Context(), "c/points/p")
		for range 8 {
			after := directory{fsys.CrashClone(rng, vfs.AnyPolicy(rng)), "/store"}
			entries, err := after.List(t.Context(), "c")
			has := map[string]bool{}
			for _, e := range entries {
				got, _ := get(t, after, e.Key)
				if has[e.Key] = true; got != text {
					t.Fatalf("call %d: %s has %d of %d bytes", at, e.Key, len(got), len(text))
				}
			}
			if err != nil || second == nil && !has["c/segments/t/0/s"] || deleted == nil && has["c/points/p"] ||
				first == nil && second != nil && !has["c/points/p"] {
				t.Fatalf("call %d: after the results %v, %v and %v, the store has %v: %v", at, first, second, deleted, has, err)
			}
		}
		if deleted == nil {
			return
		}
		next := fsys.KillClone()
		err := put(t, directory{next, "/store"}, "c/segments/t/0/next", text)
		got, _ := get(t, directory{next.CrashClone(rng, vfs.KeepNone()), "/store"}, "c/segments/t/0/next")
		if err != nil || got != text {
			t.Fatalf("call %d: an object in the folder of a dead process was lost: %v", at, err)
		}
	}
}

// An unmounted volume must not look like an empty store.
func TestDirectory_NeedsItsRoot(t *testing.T) {
	d := directory{vfs.OS(), t.TempDir() + "/unmounted"}
	_, read := get(t, d, "a/b")
	_, list := d.List(t.Context(), "a")
	if write := put(t, d, "a/b", "x"); write == nil || list == nil || read == nil || errors.Is(read, ErrNotFound) {
		t.Errorf("write: %v; list: %v; read: %v", write, list, read)
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"/dir", "s3://b/p?region=r", "s3://id:" + secret + "@b", "s3://b?key=" + secret,
		"s3://b?endpoint=https://id:" + secret + "%40host", "s3://b?endpoint=http://example.com"} {
		if _, err := Parse(text); strings.Contains(text, secret) && (err == nil || strings.Contains(err.Error(), secret)) {
			f.Errorf("%s gives %v", text, err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if at, err := Parse(text); err == nil && at.Dir == "" && (at.Bucket == "" || at.Endpoint.User != nil) {
			t.Errorf("%q gives %+v", text, at)
		}
	})
}
