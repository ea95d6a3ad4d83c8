//go:build cluster

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	backupInterval, backupKeep = 4 * time.Second, 8 * time.Second
	// storeOutage is longer than the retries of one request, and latest longer than an object lives.
	storeOutage, latest = 3 * time.Second, 3 * backupKeep
)

// store is the cluster's object store. It has faults during all rounds, so it needs no round of its own.
type store struct {
	// Store reads it without faults.
	objstore.Store
	server *faultys3.Server
	// url is its address with faults, and env the environment that a node needs for it.
	url string
	env []string

	mu  sync.Mutex
	rng *rand.Rand
	// late has the requests that are still on their way.
	late      []lateRequest
	downUntil time.Time
	// Most reads of segments fail until badReadsUntil.
	badReadsUntil time.Time
	injected      map[string]int
}

type lateRequest struct {
	due    time.Time
	arrive func()
}

// startStore adds a store to the options of the cluster, unless it runs a release, which has no backups.
func (w *world) startStore(seed uint64, opt *harness.Options) {
	if w.release != "" {
		return
	}
	s := &store{server: faultys3.Start(w.t), rng: rand.New(rand.NewPCG(seed, 2)), injected: map[string]int{}}
	keys := objstore.Keys{ID: "chaos", Secret: "chaos"}
	at, err := objstore.Parse(s.server.HealthyURL)
	if err == nil {
		s.Store, err = objstore.Open(at, objstore.Options{Credentials: func() (objstore.Keys, error) { return keys, nil }})
	}
	if err != nil {
		w.t.Fatal(err)
	}
	ip := "127.0.0.1"
	if w.net != nil {
		ip = w.net.TestHost()
	}
	url, cert := s.server.ListenTLS(w.t, ip)
	s.server.Inject(s.serve)
	opt.Flags = append(opt.Flags, "--store", url, "--backup-interval", backupInterval.String(), "--backup-keep",
		backupKeep.String())
	opt.Env = []string{"SSL_CERT_FILE=" + cert, "AWS_ACCESS_KEY_ID=" + keys.ID, "AWS_SECRET_ACCESS_KEY=" + keys.Secret}
	s.url, s.env, w.store = url, opt.Env, s
}

// choose returns the fault of a request. The PUT of a point is never late, because it would return after the point has
// expired. A real point is kept for hours, and the signature of a request is valid for minutes.
func (s *store) choose(r *http.Request) (fault string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mayBeLate := r.Method == http.MethodDelete || r.Method == http.MethodPut && !strings.Contains(r.URL.Path, "/points/")
	badRead := r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/segments/") &&
		time.Now().Before(s.badReadsUntil)
	switch dice := s.rng.IntN(1000); {
	case time.Now().Before(s.downUntil):
		fault = "refused"
	case badRead && dice < 400:
		fault = "read refused"
	case badRead && dice < 700:
		fault = "read cut"
	case dice < 1:
		fault, s.downUntil = "refused", time.Now().Add(storeOutage)
	case dice < 10:
		fault = "lost"
	case dice < 20:
		fault = "unanswered"
	case dice < 50 && mayBeLate:
		fault = "late"
	case dice < 80 && mayBeLate:
		fault = "repeated"
	default:
		fault = "unharmed"
	}
	s.injected[fault]++
	return fault, time.Duration(s.rng.Int64N(int64(latest)))
}

// serve implements faultys3.Fault.
func (s *store) serve(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	send := func(w http.ResponseWriter) {
		again := r.Clone(context.Background())
		again.Body = io.NopCloser(bytes.NewReader(body))
		s3.ServeHTTP(w, again)
	}
	fault, delay := s.choose(r)
	if fault == "late" || fault == "repeated" {
		s.mu.Lock()
		s.late = append(s.late, lateRequest{time.Now().Add(delay), func() { send(httptest.NewRecorder()) }})
		s.mu.Unlock()
	}
	switch fault {
	case "refused":
		faultys3.Refuse(http.StatusServiceUnavailable, "SlowDown")(w, r, s3)
	case "read refused": // the store's client does not retry this error, so it reaches the reader
		faultys3.Refuse(http.StatusForbidden, "AccessDenied")(w, r, s3)
	case "read cut":
		complete := httptest.NewRecorder()
		send(complete)
		maps.Copy(w.Header(), complete.Header())
		w.WriteHeader(complete.Code)
		_, _ = w.Write(complete.Body.Next(complete.Body.Len() / 2))
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	case "unanswered":
		send(httptest.NewRecorder())
		panic(http.ErrAbortHandler)
	case "lost", "late":
		panic(http.ErrAbortHandler)
	default:
		send(w)
	}
}

// failReads makes most reads of segments fail for a while.
func (s *store) failReads(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.badReadsUntil = time.Now().Add(d)
}

// requests returns the number of requests so far, by their fault.
func (s *store) requests() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.injected)
}

// storeDown makes the store refuse all requests for a while.
func storeDown(b *injection) error {
	s, lasts := b.w.store, 2*storeOutage+time.Duration(b.rng.Int64N(int64(storeOutage)))
	b.inject("the store refuses all requests")
	s.mu.Lock()
	s.downUntil = time.Now().Add(lasts)
	s.mu.Unlock()
	time.Sleep(lasts)
	return nil
}

// deliver carries out the late requests that are due by a time.
func (s *store) deliver(by time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.late = slices.DeleteFunc(s.late, func(r lateRequest) bool {
		if !r.due.After(by) {
			r.arrive()
		}
		return !r.due.After(by)
	})
}

func (s *store) run(ctx context.Context) {
	for ; s != nil && ctx.Err() == nil; pause(ctx, 100*time.Millisecond) {
		s.deliver(time.Now())
	}
}

// checkStore lets all late requests arrive, takes a last point, and verifies every byte of every kept point.
func (w *world) checkStore() error {
	s := w.store
	if s == nil {
		return nil
	}
	s.server.Inject(faultys3.None)
	s.deliver(time.Now().Add(latest))
	n := w.c.Running()[0]
	if err := harness.Within(waitLimit, func() error { return ctl(n, time.Minute, "backup", "now") }); err != nil {
		return err
	}
	var b adminapi.Backups
	tiered, err := n.Metric("vtop_tier_segments")
	keys, listErr := archive.ListPoints(w.t.Context(), s, vtop.ClusterID{})
	if err = errors.Join(err, listErr, n.Get("/v1/backups", &b)); err != nil {
		return err
	}
	keys = slices.DeleteFunc(keys, func(k archive.PointKey) bool {
		return !slices.ContainsFunc(b.Points, func(p adminapi.Point) bool { return p.Name == k.Name() })
	})
	v, err := archive.Verify(w.t.Context(), s, keys, true, func(_, _ int64) {})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w.t.Logf("the store has %d objects, of which %.0f are tiered; its requests were %v", v.Objects, tiered, s.injected)
	if len(v.Problems) > 0 || len(keys) == 0 || tiered == 0 {
		return fmt.Errorf("%.0f segments are tiered, and %d points have the problems %q", tiered, len(keys), v.Problems)
	}
	return nil
}
