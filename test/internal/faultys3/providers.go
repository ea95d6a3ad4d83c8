package faultys3

import (
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
)

// These faults are what real buckets, and the programs in front of them, do by design.

// NoBackend answers as Traefik does while it has no route to the store.
func NoBackend(w http.ResponseWriter, r *http.Request, _ http.Handler) {
	_, _ = io.Copy(io.Discard, r.Body)
	http.NotFound(w, r)
}

// From gives all requests a fault for some time, from the first one that matches a pattern as in On. Before and after
// that, they get the fault otherwise.
func From(pattern string, period time.Duration, f, otherwise Fault) Fault {
	var mu sync.Mutex
	var end time.Time
	matches := matcher(pattern)
	return func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		mu.Lock()
		if end.IsZero() && matches(r) {
			end = time.Now().Add(period)
		}
		faulty := time.Now().Before(end)
		mu.Unlock()
		if faulty {
			f(w, r, s3)
		} else {
			otherwise(w, r, s3)
		}
	}
}

// Throttle refuses writes above a rate, and passes the other requests to next.
func Throttle(perSecond int, next Fault) Fault {
	var mu sync.Mutex
	var recent []time.Time
	return func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		mu.Lock()
		recent = slices.DeleteFunc(recent, func(at time.Time) bool { return time.Since(at) >= time.Second })
		refused := r.Method == http.MethodPut && len(recent) >= perSecond
		if r.Method == http.MethodPut && !refused {
			recent = append(recent, time.Now())
		}
		mu.Unlock()
		if refused {
			Refuse(http.StatusServiceUnavailable, "SlowDown")(w, r, s3)
		} else {
			next(w, r, s3)
		}
	}
}

// Lock is a retention rule, which protects each object that is written from then on until Release.
type Lock struct {
	// Refusal answers a request that would delete or replace such an object.
	Refusal Fault

	mu      sync.Mutex
	written map[string]time.Time
	// released is the time up to which objects are no longer protected.
	released time.Time
}

// Release ends the protection of the objects that were written before a time.
func (l *Lock) Release(before time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.released = before
}

// Serve is a Fault.
func (l *Lock) Serve(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
	l.mu.Lock()
	refused := r.Method != http.MethodGet && l.written[r.URL.Path].After(l.released)
	if l.written == nil {
		l.written = map[string]time.Time{}
	}
	if r.Method == http.MethodPut && !refused {
		l.written[r.URL.Path] = time.Now()
	}
	l.mu.Unlock()
	if refused {
		l.Refusal(w, r, s3)
	} else {
		s3.ServeHTTP(w, r)
	}
}

// Cut closes the connection after some bytes of the answer's body.
func Cut(bytes int) Fault {
	return func(w http.ResponseWriter, r *http.Request, s3 http.Handler) { s3.ServeHTTP(&cutWriter{w, bytes}, r) }
}

type cutWriter struct {
	http.ResponseWriter
	left int
}

func (c *cutWriter) Write(p []byte) (int, error) {
	n, err := c.ResponseWriter.Write(p[:min(len(p), c.left)])
	if c.left -= n; n < len(p) {
		_ = http.NewResponseController(c.ResponseWriter).Flush() // the connection ends in any case
		panic(http.ErrAbortHandler)
	}
	return n, err
}
