package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// progress displays the progress of repairs: as a bar on a terminal, otherwise as lines. It never mixes with JSON.
type progress interface {
	update(jobs []adminapi.Repair)
	note(text string)
	close()
}

// progressOut returns where progress is displayed, and whether that is a terminal. With -o json, progress is displayed
// only if standard error is a terminal.
func (o *options) progressOut(cmd *cobra.Command) (out io.Writer, live bool) {
	if o.output != "json" {
		return cmd.OutOrStdout(), terminal(cmd.OutOrStdout())
	}
	if terminal(cmd.ErrOrStderr()) {
		return cmd.ErrOrStderr(), true
	}
	return io.Discard, false
}

func (o *options) progress(cmd *cobra.Command) progress {
	out, live := o.progressOut(cmd)
	if live {
		return &bar{out: out}
	}
	return &progressLines{out: out, shown: map[uint64]shownLine{}}
}

func terminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// linesEvery is the minimum interval between lines for a job in which only the byte count changes.
const linesEvery = 5 * time.Second

type shownLine struct {
	what string
	done int64
	at   time.Time
}

// progressLines prints a line immediately when a job's step or reason changes, and periodically while it copies data.
type progressLines struct {
	out   io.Writer
	shown map[uint64]shownLine
}

func (l *progressLines) update(jobs []adminapi.Repair) {
	for i := range jobs {
		j := &jobs[i]
		if ended(j) {
			continue // drawEnded prints the result
		}
		was := l.shown[j.ID]
		what := j.Step + "\x00" + j.Waiting + "\x00" + j.LastError
		if what == was.what && (j.BytesDone == was.done || time.Since(was.at) < linesEvery) {
			continue
		}
		l.shown[j.ID] = shownLine{what: what, done: j.BytesDone, at: time.Now()}
		fmt.Fprintf(l.out, "%s on %s: %s\n", j.Range, j.Destination, display.ProgressText(j))
	}
}

func (l *progressLines) note(text string) { fmt.Fprintln(l.out, text) }
func (l *progressLines) close()           {}

// bar is one progress bar for all jobs, labelled with an active job.
type bar struct {
	out io.Writer
	bar *progressbar.ProgressBar
}

func (b *bar) update(jobs []adminapi.Repair) {
	var done, total int64
	open, at := 0, -1
	for i := range jobs {
		done, total = done+jobs[i].BytesDone, total+jobs[i].BytesTotal
		if !ended(&jobs[i]) {
			open++
			if at < 0 || jobs[i].Step != adminapi.StepQueued && jobs[at].Step == adminapi.StepQueued {
				at = i
			}
		}
	}
	if at < 0 {
		return
	}
	text := jobs[at].Range + " on " + jobs[at].Destination + ": " + display.ProgressText(&jobs[at])
	if len(jobs) > 1 {
		text = fmt.Sprintf("%d of %d done, %s", len(jobs)-open, len(jobs), text)
	}
	b.draw(text, done, total)
}

// draw adds one byte to the total, so that the bar is not full until the replica votes.
func (b *bar) draw(text string, done, total int64) {
	if total++; b.bar == nil {
		b.bar = progressbar.NewOptions64(total, progressbar.OptionSetWriter(b.out), progressbar.OptionSetWidth(24),
			progressbar.OptionSetElapsedTime(false),
			progressbar.OptionSetPredictTime(false), progressbar.OptionClearOnFinish(), progressbar.OptionUseANSICodes(true))
	} else if total != b.bar.GetMax64() {
		b.bar.ChangeMax64(total)
	}
	_ = b.bar.Set64(min(done, total-1)) // a display error must not interrupt the wait
	b.bar.Describe(text)
}

func (b *bar) note(text string) {
	b.close()
	fmt.Fprintln(b.out, text)
}

func (b *bar) close() {
	if b.bar != nil {
		_ = b.bar.Clear()
	}
}

// workBar displays the progress of one piece of work: as a bar on a terminal, otherwise as a line every linesEvery.
type workBar struct {
	bar
	live  bool
	shown time.Time
}

func newWorkBar(o *options, cmd *cobra.Command) *workBar {
	out, live := o.progressOut(cmd)
	return &workBar{bar: bar{out: out}, live: live, shown: time.Now()}
}

func (m *workBar) show(text string, done, total int64) {
	if m.live {
		m.draw(text, max(done, 0), total)
	} else if time.Since(m.shown) >= linesEvery {
		m.shown = time.Now()
		fmt.Fprintln(m.out, text)
	}
}
