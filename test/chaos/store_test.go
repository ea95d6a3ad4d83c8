//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	backupInterval, backupKeep = 4 * time.Second, 8 * time.Second
	// storeOutage is longer than the retries of one request, and latest longer than an object lives.
	storeOutage, latest = 2 * time.Second, 3 * backupKeep
)

// store is the cluster's object store. It has faults during all rounds, so it needs no round of its own.
type store struct {
	// Store reads it without faults.
	objstore.Store
	server *faultys3.Server

	mu  sync.Mutex
	rng *rand.Rand
	// late has the requests that are still on their way. deleted has the points for which a DELETE was sent.
	late      []lateRequest
	deleted   map[string]bool
	downUntil time.Time
	injected  map[string]int
}

type lateRequest struct {
	due          time.Time
	method, path string
	arrive       func()
}

// startStore adds a store to the options of the cluster. The latest release has no backups, and the short run of CI has
// no time for them.
func (w *world) startStore(seed uint64, opt *harness.Options) {
	if w.release != "" || seed == defaultSeed {
		return
	}
	s := &store{server: faultys3.New(w.t), rng: rand.New(rand.NewPCG(seed, 2)), deleted: map[string]bool{},
		injected: map[string]int{}}
	var err error
	keys := objstore.Keys{ID: "chaos", Secret: "chaos"}
	if s.Store, err = objstore.Open(s.server.ListenHealthy(w.t), objstore.Options{Keys: keys}); err != nil {
		w.t.Fatal(err)
	}
	ip := "127.0.0.1"
	if w.net != nil {
		ip = w.net.TestHost()
	}
	url, cert := s.server.ListenTLS(w.t, ip)
	s.server.Inject(s.choose)
	opt.Flags = append(opt.Flags, "--store", url, "--backup-interval", backupInterval.String(), "--backup-keep",
		backupKeep.String())
	opt.Env = []string{"SSL_CERT_FILE=" + cert, "AWS_ACCESS_KEY_ID=" + keys.ID, "AWS_SECRET_ACCESS_KEY=" + keys.Secret}
	w.store = s
}

// choose returns the fault of a request.
func (s *store) choose(r *http.Request) (f faultys3.Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "/points/") {
		s.deleted[r.URL.Path] = true
	}
	late := lateRequest{time.Now().Add(time.Duration(s.rng.Int64N(int64(latest)))), r.Method, r.URL.Path, nil}
	later := func(arrive func()) {
		s.mu.Lock()
		defer s.mu.Unlock()
		late.arrive = arrive
		s.late = append(s.late, late)
	}
	what, changes := "", r.Method != http.MethodGet
	switch dice := s.rng.IntN(1000); {
	case time.Now().Before(s.downUntil):
		return faultys3.Fault{Refused: true}
	case dice < 1:
		what, f.Refused, s.downUntil = "outages", true, time.Now().Add(storeOutage)
	case dice < 10:
		what, f = "lost", faultys3.Fault{Refused: true, Unanswered: dice%2 == 0}
	case dice < 20:
		what, f.Unanswered = "unanswered", true
	case dice < 50 && changes:
		what, f = "late", faultys3.Fault{Refused: true, Unanswered: true, Late: later}
	case dice < 80 && changes:
		what, f.Late = "repeated", later
	default:
		what = "unharmed"
	}
	s.injected[what]++
	return f
}

// deliver carries out the late requests that are due by a time. It drops the PUT of a point that was deleted meanwhile:
// a real point is kept for hours, and the signature of a request is valid for minutes.
func (s *store) deliver(by time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var waiting []lateRequest
	for _, r := range s.late {
		if r.due.After(by) {
			waiting = append(waiting, r)
		} else if r.method != http.MethodPut || !s.deleted[r.path] {
			r.arrive()
		}
	}
	s.late = waiting
}

func (s *store) run(ctx context.Context) {
	for ; s != nil && ctx.Err() == nil; pause(ctx, 100*time.Millisecond) {
		s.deliver(time.Now())
	}
}

// heal ends the faults, and lets all late requests arrive.
func (s *store) heal() {
	if s != nil {
		s.server.Inject(nil)
		s.deliver(time.Now().Add(latest))
	}
}

// finishedPoints returns the points that the cluster lists, and the state of its backups.
func (w *world) finishedPoints() (keys []archive.PointKey, b adminapi.Backups, _ error) {
	if err := w.c.Running()[0].Get("/v1/backups", &b); err != nil {
		return nil, b, err
	}
	for _, p := range b.Points {
		key, ok := archive.ParsePointKey(p.ClusterID + "/points/" + p.Name)
		if !ok {
			return nil, b, fmt.Errorf("the cluster lists the point %q", p.Name)
		}
		keys = append(keys, key)
	}
	return keys, b, nil
}

// checkPoints checks that each reference of each finished point has its object. deep also checks all hashes.
func (w *world) checkPoints(deep bool, checks *[]string) error {
	if w.store == nil {
		return nil
	}
	var keys []archive.PointKey
	if err := harness.Within(waitLimit, func() (err error) { keys, _, err = w.finishedPoints(); return err }); err != nil {
		return err
	}
	v, err := archive.Verify(w.t.Context(), w.store, keys, deep, func(int64, int64) {})
	if err != nil {
		return fmt.Errorf("verify the store: %w", err)
	}
	if *checks = append(*checks, fmt.Sprintf("%d points with %d objects", v.Points, v.Objects)); len(v.Problems) > 0 {
		return fmt.Errorf("the points %q are broken: %q", v.Broken, v.Problems)
	}
	return nil
}

// checkStore waits for a new complete point, and until sweeps have left only the points and their objects.
func (w *world) checkStore(since time.Time) error {
	if w.store == nil {
		return nil
	}
	if err := harness.Within(waitLimit, func() error {
		w.store.heal() // a request that was under way may have become late since
		_, b, err := w.finishedPoints()
		if n := len(b.Points); err == nil && (n == 0 || b.Points[n-1].StaleRanges > 0 || b.Points[n-1].Time.Before(since)) {
			err = errors.New("no new complete point")
		}
		if err = errors.Join(err, faultys3.Leftovers(w.t.Context(), w.store)); err != nil || b.Stuck != "" {
			_ = ctl(w.c.Running()[0], time.Minute, "backup", "now") // only to save time
			return fmt.Errorf("the store: %v; the backups are %+v", err, b)
		}
		return nil
	}); err != nil {
		return err
	}
	var checks []string
	err := w.checkPoints(true, &checks)
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	w.t.Logf("the store has only %s; its requests were %v", strings.Join(checks, ""), w.store.injected)
	return err
}

// checkRestore restores topic exact, which must have every acknowledged record.
func (w *world) checkRestore() error {
	const restored = "restored"
	n := w.c.Running()[0]
	if err := ctl(n, waitLimit, "restore", "--topic", exact, "--as", restored); err != nil {
		return err
	}
	var leases []harness.Lease
	if err := harness.Within(waitLimit, func() (err error) {
		if leases, err = w.c.Leases(restored); err != nil {
			return err
		}
		return healthyLeases(leases)
	}); err != nil {
		return err
	}
	ends := map[int32]int64{}
	for _, l := range leases {
		ends[l.Range] = l.HighWatermark
	}
	return harness.CheckLedger(w.load.acks(exact), harness.ReadAll(w.t, w.c.Bootstrap(), restored, ends), leases...)
}
