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
	"testing/synctest"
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
	at, err := Parse("s3://backups/pre/fix?endpoint=" + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(at, Options{Stall: stall, Patience: time.Millisecond,
		Credentials: func() (Keys, error) { return Keys{ID: "id", Secret: secret}, nil }})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func dirAt(fsys vfs.FS, root string) Store {
	return newDirectory(fsys, root, Options{Stall: time.Minute})
}

func list(t *testing.T, s Store, folder string) (entries []Entry, err error) {
	err = s.List(t.Context(), folder, func(e Entry) { entries = append(entries, e) })
	return entries, err
}

func put(t *testing.T, s Store, key, text string) error {
	return PutBytes(t.Context(), s, key, []byte(text))
}

func get(t *testing.T, s Store, key string) (string, error) { return getPart(t, s, key, 0, All) }

func getPart(t *testing.T, s Store, key string, offset, limit int64) (string, error) {
	r, err := s.Get(t.Context(), key, offset, limit)
	if err != nil {
		return "", err
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	return string(b), err
}

func TestStore_Contract(t *testing.T) {
	ignoresRange := serve(t, 0, func(_ http.ResponseWriter, r *http.Request) bool {
		r.Header.Del("Range")
		return false
	})
	for name, s := range map[string]Store{"bucket": serve(t, 0, nil), "bucket without ranges": ignoresRange,
		"directory": dirAt(vfs.OS(), t.TempDir())} {
		ctx := t.Context()
		if err := errors.Join(put(t, s, "a/b/one", "1"), put(t, s, "a/empty", ""), put(t, s, "ab/c", "345"),
			put(t, s, "a/gone", "4"), s.Delete(ctx, "a/gone"), s.Delete(ctx, "never/was")); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if text, err := get(t, s, "a/b/one"); text != "1" || err != nil {
			t.Errorf("%s: read %q, %v", name, text, err)
		}
		for key, want := range map[string]string{"ab/c": "34", "a/b/one": "1", "a/empty": ""} {
			if text, err := getPart(t, s, key, 0, 2); text != want || err != nil {
				t.Errorf("%s: the first two bytes of %s are %q, %v", name, key, text, err)
			}
		}
		for part, want := range map[[2]int64]string{{1, 1}: "4", {1, 9}: "45", {2, All}: "5", {3, 1}: "", {9, 1}: ""} {
			if text, err := getPart(t, s, "ab/c", part[0], part[1]); text != want || err != nil {
				t.Errorf("%s: the part %d of 345 is %q, %v", name, part, text, err)
			}
		}
		if _, err := get(t, s, "a/gone"); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s: a deleted object gives %v", name, err)
		}
		if got, err := list(t, s, "a"); err != nil || !slices.Equal(got,
			[]Entry{{Key: "a/b/one", Size: 1}, {Key: "a/empty"}}) {
			t.Errorf("%s: listed %v, %v", name, got, err)
		}
		if got, err := s.Folders(ctx); err != nil || !slices.Equal(got, []string{"a", "ab"}) {
			t.Errorf("%s: the folders are %v, %v", name, got, err)
		}
	}
}

func TestBucket_RefusesAnotherRangeThanItAskedFor(t *testing.T) {
	t.Parallel()
	s := serve(t, 0, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodGet {
			r.Header.Set("Range", "bytes=0-0")
		}
		return false
	})
	if err := put(t, s, "a", "12"); err != nil {
		t.Fatal(err)
	}
	if text, err := getPart(t, s, "a", 1, 1); err == nil {
		t.Errorf("the second byte of 12 is %q", text)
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
	if got, err := list(t, s, "a"); err != nil || len(got) != objects {
		t.Errorf("listed %d of %d objects: %v", len(got), objects, err)
	}
}

func TestBucket_AListContinuesAfterFailedPages(t *testing.T) {
	t.Parallel()
	var pages atomic.Int64
	s := serve(t, 0, func(w http.ResponseWriter, r *http.Request) bool {
		r.URL.RawQuery += "&max-keys=1"
		fails := r.Method == http.MethodGet && pages.Add(1)%2 == 0
		if fails {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return fails
	})
	for i := range 2 * leastAttempts {
		if err := put(t, s, fmt.Sprint("a/", i), "x"); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := list(t, s, "a"); err != nil || len(got) != 2*leastAttempts || pages.Load() < 2*leastAttempts {
		t.Errorf("%d requests list %v: %v", pages.Load(), got, err)
	}
}

func TestBucket_RetriesOnlyTemporaryFailures(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	s := serve(t, time.Second, func(w http.ResponseWriter, r *http.Request) bool {
		switch n := requests.Add(1); {
		case strings.HasSuffix(r.URL.Path, "/forbidden"):
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>%s is wrong</Message></Error>", secret)
		case strings.HasSuffix(r.URL.Path, "/cut"):
			w.Header().Set("Content-Length", "10")
			w.Header().Set("Content-Type", "application/octet-stream")
			w.Header().Set("ETag", strings.Repeat("1", 32))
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
	if _, err := get(t, s, "forbidden"); !strings.Contains(fmt.Sprint(err), `403: "(hidden) is wrong"`) ||
		requests.Load() != before+1 {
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
		d := dirAt(fsys, "/store")
		first, second := put(t, d, "c/points/p", text), put(t, d, "c/segments/t/0/s", text)
		deleted := d.Delete(t.Context(), "c/points/p")
		for range 8 {
			after := dirAt(fsys.CrashClone(rng, vfs.AnyPolicy(rng)), "/store")
			entries, err := list(t, after, "c")
			has := map[string]bool{}
			for _, e := range entries {
				if e.Unfinished {
					continue
				}
				got, _ := get(t, after, e.Key)
				if has[e.Key] = true; got != text {
					t.Fatalf("call %d: %s has %d of %d bytes", at, e.Key, len(got), len(text))
				}
			}
			if err != nil || second == nil && !has["c/segments/t/0/s"] || deleted == nil && has["c/points/p"] ||
				first == nil && second != nil && !has["c/points/p"] {
				t.Fatalf("call %d: after the results %v, %v and %v, the store has %v: %v", at, first, second, deleted, has, err)
			}
			for _, e := range entries {
				err = errors.Join(err, after.Delete(t.Context(), e.Key))
			}
			if left, _ := list(t, after, "c"); err != nil || len(left) > 0 {
				t.Fatalf("call %d: %v cannot be deleted: %v", at, left, err)
			}
		}
		if deleted == nil {
			return
		}
		next := fsys.KillClone()
		err := put(t, dirAt(next, "/store"), "c/segments/t/0/next", text)
		got, _ := get(t, dirAt(next.CrashClone(rng, vfs.KeepNone()), "/store"), "c/segments/t/0/next")
		if err != nil || got != text {
			t.Fatalf("call %d: an object in the folder of a dead process was lost: %v", at, err)
		}
	}
}

// An unmounted volume must not look like an empty store.
func TestDirectory_NeedsItsRoot(t *testing.T) {
	d := dirAt(vfs.OS(), t.TempDir()+"/unmounted")
	_, read := get(t, d, "a/b")
	_, listed := list(t, d, "a")
	if write := put(t, d, "a/b", "x"); write == nil || listed == nil || read == nil || errors.Is(read, ErrNotFound) {
		t.Errorf("write: %v; list: %v; read: %v", write, listed, read)
	}
}

// hangingFS is a network volume whose server has gone.
type hangingFS struct {
	vfs.FS
	back chan struct{}
}

func (h hangingFS) Stat(name string) (vfs.Info, error) {
	<-h.back
	return h.FS.Stat(name)
}

func TestDirectory_AVolumeThatHangsFailsEveryCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := hangingFS{vfs.NewCrashFS(1), make(chan struct{})}
		defer close(fsys.back)
		d := dirAt(fsys, "/")
		for range maxCalls {
			_, read := get(t, d, "a/b")
			_, listed := list(t, d, "a")
			_, folders := d.Folders(t.Context())
			for i, err := range []error{read, listed, folders, put(t, d, "a/b", "x"), d.Delete(t.Context(), "a/b")} {
				if !errors.Is(err, errStalled) {
					t.Fatalf("call %d gives %v", i, err)
				}
			}
		}
	})
}

// nearlyFullFS has 2 GiB left, which is enough for a node.
type nearlyFullFS struct{ vfs.FS }

func (nearlyFullFS) Free(string) (free, total uint64, _ error) { return 2 << 30, 100 << 30, nil }

func TestDirectory_LeavesRoomForANode(t *testing.T) {
	d := dirAt(nearlyFullFS{vfs.OS()}, t.TempDir())
	if err := put(t, d, "a/b", "x"); !strings.Contains(fmt.Sprint(err), "4.0 GiB must stay free") {
		t.Errorf("a write gives %v", err)
	}
	if err := put(t, d, "a/purge", ""); err != nil {
		t.Errorf("an empty object gives %v", err)
	}
}
