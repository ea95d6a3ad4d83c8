package vtoptest

import (
	"bytes"
	"context"
	"crypto/rand"
	"runtime/pprof"
	"time"
)

// lingerLimit is longer than the longest probe of memberlist.
const lingerLimit = 10 * time.Second

// goroutineOwner lets a cluster wait for the goroutines that libraries don't wait for. memberlist finishes its probe of
// a dead node after its shutdown, which a test's check for leaks would report. The owner is a label of the profiler,
// which each goroutine inherits from the one that starts it.
type goroutineOwner string

func newOwner() goroutineOwner { return goroutineOwner(rand.Text()) }

// run calls f, and owns the goroutines that it starts. The caller's goroutine keeps its own labels.
func (o goroutineOwner) run(f func()) {
	done := make(chan struct{})
	go pprof.Do(context.Background(), pprof.Labels("vtoptest", string(o)), func(context.Context) {
		defer close(done)
		f()
	})
	<-done
}

// wait returns when the owned goroutines have ended. It gives up after lingerLimit, because a library may start one
// that serves the entire process.
func (o goroutineOwner) wait() {
	for began, pause := time.Now(), time.Millisecond; time.Since(began) < lingerLimit; {
		var profile bytes.Buffer
		_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // a buffer takes every write
		if !bytes.Contains(profile.Bytes(), []byte(o)) {
			return
		}
		time.Sleep(pause)
		pause = min(4*pause, 250*time.Millisecond)
	}
}
