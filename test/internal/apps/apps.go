// Package apps runs one small application on three client libraries, each with its default settings, and reports what
// the application has noticed. It writes 1,000 keyed records a second, reads them as the member of a group, and commits
// once a second in addition to the library's automatic commits. It reads nothing while it waits for that commit.
//
// A program runs until it is killed, and prints a line for each event: the kind, the start and the end in microseconds
// since 1970, and for an error its text. A record's key and value are its start. The kinds are sent, ack, failed, got,
// commit, rebalance and error.
package apps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// Client is a client library.
type Client string

// The client libraries, in the versions that test/clients uses.
const (
	Java       Client = "java"
	Librdkafka Client = "librdkafka"
	Franz      Client = "franz-go"
)

// Clients lists all client libraries.
var Clients = []Client{Java, Librdkafka, Franz}

const (
	programs = "test/internal/apps/programs/"
	// logVariable names a directory for the debug logs of the libraries.
	logVariable = "VTOP_CLIENT_LOGS"
)

// App is a running application.
type App struct {
	t       testing.TB
	log     io.Writer
	history history
	end     func()
}

// Start returns when the application has committed for the first time. Its group has the name of the topic. The test
// is skipped if the client's runtime is not installed.
func Start(t testing.TB, client Client, seeds []string, topic string) *App {
	t.Helper()
	log := openLog(t, client, topic)
	run, err := client.program(seeds, topic, log)
	if errors.Is(err, external.ErrNotInstalled) {
		t.Skipf("did not run: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	a := &App{t: t, log: log, end: func() { cancel(); running.Wait() }}
	t.Cleanup(a.end)
	events, out := io.Pipe()
	running.Go(func() { a.history.read(events) })
	running.Go(func() {
		if err := run(ctx, out); ctx.Err() == nil {
			t.Errorf("the application on %s has ended: %v; for its log, set %s to a directory", client, err, logVariable)
		}
		_ = out.Close()
	})
	now := time.Now()
	a.Between(now, now)
	return a
}

// Stop ends the application, and reports on the time from since until the call. It first waits until all records of
// that time have their results, and fails the test if one that was acknowledged is never delivered.
func (a *App) Stop(since time.Time) Report {
	a.t.Helper()
	r := a.Between(since, time.Now())
	if a.end(); a.log != nil {
		_, _ = fmt.Fprintf(a.log, "\nslow events:\n%s\n", strings.Join(r.Stalls, "\n"))
	}
	return r
}

// Between is like Stop for any time in the past, and leaves the application as it is.
func (a *App) Between(from, to time.Time) (r Report) {
	a.t.Helper()
	harness.Eventually(a.t, 5*time.Minute, "the application", func() (err error) {
		r, err = a.history.report(from, to)
		return err
	})
	return r
}

// openLog returns nil unless debug logs are requested.
func openLog(t testing.TB, client Client, topic string) io.Writer {
	dir := os.Getenv(logVariable)
	if dir == "" {
		return nil
	}
	log, err := os.Create(filepath.Join(dir, fmt.Sprintf("%s-%s.log", client, topic)))
	if err != nil {
		t.Fatalf("%s is %q, want a directory that you can write to: %v", logVariable, dir, err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return log
}

// program runs the application until ctx ends.
type program func(ctx context.Context, events io.Writer) error

func (c Client) program(seeds []string, topic string, log io.Writer) (_ program, err error) {
	level := "warn"
	if log != nil {
		level = "debug"
	}
	var cmd *exec.Cmd
	switch c {
	case Franz:
		return func(ctx context.Context, events io.Writer) error { return runFranz(ctx, seeds, topic, events, log) }, nil
	case Java:
		cmd, err = external.JavaProgram(inside.Key{}, programs+"App.java", "-Dorg.slf4j.simpleLogger.defaultLogLevel="+level)
	case Librdkafka:
		cmd, err = external.PythonProgram(inside.Key{}, programs+"app.py")
	}
	return func(ctx context.Context, events io.Writer) error {
		cmd.Args, cmd.Stdout, cmd.Stderr = append(cmd.Args, strings.Join(seeds, ","), topic, level), events, log
		if err := cmd.Start(); err != nil {
			return err
		}
		defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
		return cmd.Wait()
	}, err
}
