// Package apps runs one small application on three client libraries, each with its default settings, and reports what
// the application has noticed. It writes keyed records at a steady rate, and reads them as the member of a group.
// Options selects other variants.
//
// A program gets the arguments of Options.arguments, and runs until it is killed. It prints a line for each event: the
// kind, the start and the end in microseconds since 1970, the range or -1, and for an error its text. A record's key
// and value are its start. The kinds are sent, ack, failed, got, commit, rebalance, error and warning.
package apps

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// LogVariable names a directory for the debug logs of the libraries.
const LogVariable = "VTOP_CLIENT_LOGS"

// patience is how long a test waits for an application.
const patience = 5 * time.Minute

// App is a running application.
type App struct {
	Options
	t       testing.TB
	servers Servers
	log     io.Writer
	history history
	end     func()
}

// Start starts an application with BlockingCommit, and returns when it has committed for the first time.
func Start(t testing.TB, client Client, seeds []string, topic string) *App {
	t.Helper()
	return StartAll(t, Servers{Seeds: seeds}, Options{Client: client, Topic: topic, BlockingCommit: true})[0]
}

// StartAll returns when each application has received a record, and with BlockingCommit has committed. Each needs its
// own topic. The test is skipped if a client's runtime is not installed.
func StartAll(t testing.TB, to Servers, options ...Options) (all []*App) {
	t.Helper()
	for _, o := range options {
		all = append(all, launch(t, to, o))
	}
	for _, a := range all {
		harness.Eventually(t, patience, "the application of "+a.Topic, a.history.started)
	}
	return all
}

func launch(t testing.TB, to Servers, o Options) *App {
	t.Helper()
	if err := o.Unsupported(); err != nil {
		t.Fatalf("the application of %s: %v", o.Topic, err)
	}
	log := openLog(t, o.Client, o.Topic)
	cmd, err := o.command(log != nil)
	if errors.Is(err, external.ErrNotInstalled) {
		t.Skipf("did not run: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
	cmd.Args, cmd.Stderr = append(cmd.Args, o.arguments(to, log != nil)...), log
	events, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	var killed atomic.Bool
	a := &App{Options: o, t: t, servers: to, log: log, history: history{commits: o.BlockingCommit}}
	a.end = func() {
		killed.Store(true)
		_ = cmd.Process.Kill()
		running.Wait()
	}
	t.Cleanup(a.end)
	running.Go(func() {
		a.history.read(events)
		if err := cmd.Wait(); !killed.Load() {
			t.Errorf("the application of %s has ended: %v; for its log, set %s to a directory", o.Topic, err, LogVariable)
		}
	})
	return a
}

// Stop ends the application, and reports on the time from since until the call. It first waits until all records of
// that time have their results, and fails the test if one that was acknowledged is never delivered.
func (a *App) Stop(since time.Time) Report {
	a.t.Helper()
	r := a.Between(since, time.Now())
	a.stopWith(r)
	return r
}

func (a *App) stopWith(r Report) {
	if a.end(); a.log != nil {
		_, _ = fmt.Fprintf(a.log, "\nslow events:\n%s\n", strings.Join(r.Stalls, "\n"))
	}
}

// Between is like Stop for any time in the past, and leaves the application as it is.
func (a *App) Between(from, to time.Time) (r Report) {
	a.t.Helper()
	harness.Eventually(a.t, patience, "the application of "+a.Topic, func() (err error) {
		if r, err = a.history.report(from, to); err != nil {
			time.Sleep(100 * time.Millisecond) // each attempt reads all events
			err = fmt.Errorf("%w; its last errors are %q", err, r.Errors[max(len(r.Errors)-3, 0):])
		}
		return err
	})
	return r
}

// openLog returns nil unless debug logs are requested.
func openLog(t testing.TB, client Client, topic string) io.Writer {
	dir := os.Getenv(LogVariable)
	if dir == "" {
		return nil
	}
	log, err := os.Create(filepath.Join(dir, fmt.Sprintf("%s-%s.log", client, topic)))
	if err != nil {
		t.Fatalf("%s is %q, want a directory that you can write to: %v", LogVariable, dir, err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return log
}
