package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// noteAfter is how long a wait lasts before the command says so, and noteEvery how often it says so again. Package
	// records knows more about an unavailable range, and says that a little earlier.
	noteAfter = 3500 * time.Millisecond
	noteEvery = 30 * time.Second
	// diagnosisTime limits the search for a cause. The status takes two seconds if nodes are silent.
	diagnosisTime = 3 * time.Second
)

// timeoutError is the cause of a context that --timeout has ended. Commands take it for Ctrl-C, so they stop as
// carefully as they do then: they report what was written, and leave their groups.
type timeoutError struct{}

func (timeoutError) Error() string { return "timed out" }
func (timeoutError) Unwrap() error { return context.Canceled }

func timedOut(ctx context.Context) bool { return errors.Is(context.Cause(ctx), timeoutError{}) }

// watch says what a command waits for, ends it after --timeout, and adds the cause to its error.
type watch struct {
	waits   waiting.List
	out     io.Writer
	timeout time.Duration
	// diagnose returns what is wrong with the cluster, or "".
	diagnose func(context.Context) string
	// outer ends only with a signal.
	outer   context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	// The following are read only after running has ended. stalled says that a wait was long. expired says that the
	// timeout has ended the command, while it waited for last.
	stalled, expired bool
	last             waiting.Wait
	// noted is the cause in the last note.
	noted string
}

// startWatch returns the context for the command. A timeout of 0 is none. Call finish afterwards.
func startWatch(outer context.Context, out io.Writer, timeout time.Duration,
	diagnose func(context.Context) string) (context.Context, *watch) {
	w := &watch{out: out, timeout: timeout, diagnose: diagnose, outer: outer}
	ctx, cancel := context.WithCancelCause(outer)
	var own context.Context
	own, w.stop = context.WithCancel(ctx)
	w.running.Go(func() { w.report(own) })
	w.running.Go(func() {
		if timeout > 0 && wait.Sleep(own, timeout) == nil {
			if w.last, _ = w.waits.Unanswered(); time.Since(w.last.Since) < min(time.Second, timeout/2) {
				w.last.What = "" // the command was making progress
			}
			w.expired = true
			cancel(timeoutError{})
		}
	})
	return waiting.With(ctx, &w.waits), w
}

func (w *watch) report(ctx context.Context) {
	var notedAt time.Time
	isLong := func() (waiting.Wait, bool) {
		longest, found := w.waits.Longest()
		return longest, found && time.Since(longest.Since) >= noteAfter && ctx.Err() == nil
	}
	for range wait.Ticks(ctx, noteAfter/30) {
		longest, long := isLong()
		w.stalled = w.stalled || long
		if !long || time.Since(notedAt) < noteEvery || time.Since(w.waits.ExplainedAt()) < noteEvery {
			continue
		}
		notedAt = time.Now()
		if waited := time.Since(longest.Since); waited < noteEvery {
			w.note("waiting for %s", longest.What)
		} else {
			w.note("still waiting for %s, after %s", longest.What, waited.Round(time.Second))
		}
		w.noted = w.cause(ctx)
		if _, long := isLong(); long && w.noted != "" {
			w.note("%s", w.noted)
		}
	}
}

func (w *watch) note(format string, args ...any) {
	erase := ""
	if terminal(w.out) {
		erase = "\r\x1b[K" // a progress bar may be in this line
	}
	fmt.Fprintln(w.out, erase+"note:", plain.Line(fmt.Sprintf(format, args...)))
}

func (w *watch) cause(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, diagnosisTime)
	defer cancel()
	return w.diagnose(ctx)
}

// finish stops the watch. It keeps the exit code of err, unless the timeout has ended the command.
func (w *watch) finish(err error) error {
	w.stop()
	w.running.Wait()
	if err == nil || w.outer.Err() != nil || !w.expired && !w.stalled {
		return err
	}
	out := &advisedError{error: err, hint: hintOf(err)}
	switch {
	case w.expired && w.last.What == "":
	case w.expired && w.noted != "" && time.Since(w.last.Since) >= noteAfter: // so that the command ends on time
		out.cause = w.noted
	default:
		out.cause = w.cause(w.outer)
	}
	if !w.expired {
		if errors.Is(err, context.DeadlineExceeded) {
			out.hint = cmp.Or(out.hint, "see vtopctl status, and then try again")
		}
		return out
	}
	text := fmt.Sprintf("stopped after %s (--timeout)", w.timeout)
	if w.last.What != "" {
		text += " while waiting for " + w.last.What
	}
	if w.last.Change {
		text += "; any change that it has asked for may still take effect"
	}
	if out.error = errors.New(text); !saysOnlyThatItStopped(err) {
		out.error = fmt.Errorf("%s\n%w", text, err)
	}
	if out.cause != "" {
		out.hint = cmp.Or(out.hint, "remove that cause, or allow more time with --timeout")
	} else if w.last.What != "" {
		out.hint = cmp.Or(out.hint, "check that server, or allow more time with --timeout")
	}
	if code := exitCode(err); code == exitRefused { // such as damage that it had found by then
		return &exitError{code, out}
	}
	return &exitError{exitFailed, out}
}

// saysOnlyThatItStopped reports whether an error has nothing to add to the message about the timeout.
func saysOnlyThatItStopped(err error) bool {
	text := err.Error()
	return text == "interrupted" || text == context.Canceled.Error() ||
		strings.HasPrefix(text, "call to ") && !strings.Contains(text, "\n") && errors.Is(err, context.Canceled)
}

// diagnose asks the admin port what is wrong. It returns "" if the cluster is healthy, or may be another one.
func (o *options) diagnose(ctx context.Context) string {
	if !o.usesAdmin.Load() {
		return ""
	}
	f, err := o.connect()
	if err != nil {
		return ""
	}
	s, err := adminapi.GetStatus.Call(ctx, f.Client(f.Endpoint()), adminapi.None{})
	switch {
	case errors.Is(err, context.DeadlineExceeded), fleet.HasCode(err, adminapi.CodeUnreachable):
		advice := "Check that its node runs and can be reached, or name another node with --endpoint"
		if o.target.profileCluster() != "" {
			advice = "Check that the nodes of profile " + o.target.Profile.Name + " run and can be reached"
		}
		return fmt.Sprintf("The admin port %s does not report its status. %s", f.Endpoint(), advice)
	case err != nil || s.Health == "ok" && s.Ready:
		return ""
	case s.Health == "degraded" && len(s.Causes) > 0: // the summary would only refer to it
		return "All ranges take writes, but " + s.Causes[0].Message
	}
	return s.Summary
}
