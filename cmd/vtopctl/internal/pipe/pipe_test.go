package pipe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func connect(t *testing.T, socket bool) (r, w *os.File) {
	r, w, err := os.Pipe()
	if socket && err == nil {
		r.Close()
		w.Close()
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		var fds [2]int
		fds, err = unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
		unix.CloseOnExec(fds[0])
		unix.CloseOnExec(fds[1])
		r, w = os.NewFile(uintptr(fds[0]), "reader"), os.NewFile(uintptr(fds[1]), "writer")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	return r, w
}

func TestWriter_FlushSucceedsOnlyIfTheReaderGotToTheEnd(t *testing.T) {
	for _, socket := range []bool{false, true} {
		if socket && runtime.GOOS != "linux" {
			t.Log("skipping sockets: only Linux shows what is unread in them")
			continue
		}
		for _, c := range []struct {
			reader string
			lines  int
			all    bool
		}{
			{"head -1", 1, true}, {"head -1", 2, false}, {"head -1", 1000, false}, {"head -999", 1000, false},
			{"head -1000", 1000, true}, {"head -50000", 100_000, false}, {"cat", 100_000, true}, {"true", 1, false},
			{"grep -m1 777", 1000, false}, {"read a; read b", 3, false}, {"read a; read b", 2, true},
			{"dd bs=1 count=1", 1, false},
		} {
			r, file := connect(t, socket)
			reader := exec.Command("sh", "-c", c.reader)
			reader.Stdin = r
			if err := reader.Start(); err != nil {
				t.Fatal(err)
			}
			r.Close()
			w := NewWriter(t.Context(), file, []byte("\n"))
			for i := range c.lines {
				fmt.Fprintln(w, i)
			}
			err := w.Flush()
			if c.all && err != nil || !c.all && (!errors.Is(err, syscall.EPIPE) || w.Flush() == nil) {
				t.Errorf("%d lines into %s (socket: %t): %v", c.lines, c.reader, socket, err)
			}
			file.Close()
			_ = reader.Wait()
		}
	}
}

func TestWriter_PassesEveryByteInOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, delimiter := range []string{"\n", "", "\x00", "--"} {
		r, file := connect(t, false)
		got := make(chan []byte)
		go func() {
			data, _ := io.ReadAll(r)
			got <- data
		}()
		w := NewWriter(t.Context(), file, []byte(delimiter))
		var want bytes.Buffer
		for i := range 500 {
			line := strings.Repeat(fmt.Sprint(i), random.IntN(1<<random.IntN(15))) + delimiter
			if _, err := io.WriteString(io.MultiWriter(w, &want), line); err != nil {
				t.Fatal(err)
			}
			if i == 499 || random.IntN(4) == 0 {
				if err := w.Flush(); err != nil {
					t.Fatal(err)
				}
			}
		}
		if file.Close(); !bytes.Equal(<-got, want.Bytes()) {
			t.Errorf("with the delimiter %q, the reader got other bytes", delimiter)
		}
	}
}

func TestWriter_IdleFlushNoticesThatTheReaderHasLeft(t *testing.T) {
	r, file := connect(t, false)
	w := NewWriter(t.Context(), file, nil)
	if err := w.Flush(); err != nil {
		t.Errorf("with a reader: %v", err)
	}
	if r.Close(); !errors.Is(w.Flush(), syscall.EPIPE) {
		t.Errorf("without a reader: %v, want EPIPE", w.Flush())
	}
}

func TestWriter_ContextEndsTheWait(t *testing.T) {
	_, file := connect(t, false)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	w := NewWriter(ctx, file, []byte("\n"))
	if fmt.Fprintln(w, "unread"); !errors.Is(w.Flush(), context.Canceled) {
		t.Errorf("got %v, want the context's error", w.Flush())
	}
}

func TestWriter_AnInterruptedLineIsCompleted(t *testing.T) {
	r, file := connect(t, false)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	w, line := NewWriter(ctx, file, []byte("\n")), strings.Repeat("x", heldBytes+100)+"\n"
	if fmt.Fprint(w, line); w.Flush() == nil {
		t.Error("the line counts as read")
	}
	file.Close()
	if got, _ := io.ReadAll(r); string(got) != line {
		t.Errorf("the reader got %d of %d bytes", len(got), len(line))
	}
}

func TestNewWriter_NilForAFile(t *testing.T) {
	file, err := os.Create(t.TempDir() + "/out")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if NewWriter(t.Context(), file, nil) != nil {
		t.Error("a file counts as a pipe")
	}
}
