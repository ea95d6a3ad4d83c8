package jq

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// The process of a filter is this program again, with processFlag and the filter as its arguments. It reads a value and
// a key, and writes a verdict, until its input ends. Each is a frame: a length of four bytes, and that many bytes.

const processFlag = "--internal-jq-process"

// The first byte of a verdict. The text of a Failure follows it.
const (
	verdictNo byte = iota
	verdictYes
	verdictFailure
)

// init makes every program that has this package its own filter process, before it reads flags or opens files.
func init() {
	if len(os.Args) == 3 && os.Args[1] == processFlag {
		if err := serve(os.Args[2], bufio.NewReader(os.Stdin), bufio.NewWriter(os.Stdout)); err != io.EOF {
			fmt.Fprint(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
}

// process is the parent's side.
type process struct {
	cmd *exec.Cmd
	in  *bufio.Writer
	out *bufio.Reader
	// crash has the runtime's report, if the process dies.
	crash *bytes.Buffer
}

func startProcess(filter string) (_ *process, err error) {
	program := "/proc/self/exe" // this build, even after an upgrade has replaced the file
	if runtime.GOOS != "linux" {
		if program, err = os.Executable(); err != nil {
			return nil, err
		}
	}
	cmd := exec.Command(program, processFlag, filter)
	crash := new(bytes.Buffer)
	cmd.Args[0], cmd.Stderr = os.Args[0], crash
	// In a build with cgo, glibc would reserve 64 MiB of the limited addresses for each thread.
	cmd.Env = []string{"GOMAXPROCS=2", "GOTRACEBACK=none", "TZ=UTC", "MALLOC_ARENA_MAX=1"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for the parent
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	return &process{cmd: cmd, in: bufio.NewWriter(in), out: bufio.NewReader(out), crash: crash}, nil
}

func (p *process) matches(ctx context.Context, value, key []byte) (bool, error) {
	if value != nil && len(value) == 0 { // an empty frame is null
		return false, NotJSON
	}
	ctx, cancel := context.WithTimeoutCause(ctx, 15*timeFor(value, key), errTime) // in case its own limit fails
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() })()
	verdict, err := []byte(nil), writeFrames(p.in, value, key)
	if err == nil {
		verdict, err = readFrame(p.out)
	}
	switch {
	case err != nil || len(verdict) == 0:
		return false, p.whyEnded(ctx)
	case verdict[0] == verdictFailure:
		return false, Failure(verdict[1:])
	}
	return verdict[0] == verdictYes, nil
}

func (p *process) whyEnded(ctx context.Context) error {
	err := p.cmd.Wait() // matches kills a process that stays
	switch code := p.cmd.ProcessState.ExitCode(); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case code == exitTime:
		return errTime
	case code == exitMemory, code == exitCrash && !bytes.HasPrefix(p.crash.Bytes(), []byte("panic: ")):
		return errMemory
	}
	return fmt.Errorf("the process of the filter has ended (%v): %.200s", err, p.crash)
}

// stop ignores errors, because the process may have ended.
func (p *process) stop() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

func writeFrames(to *bufio.Writer, frames ...[]byte) error {
	for _, frame := range frames { // Flush repeats an error
		_, _ = to.Write(binary.BigEndian.AppendUint32(to.AvailableBuffer(), uint32(len(frame))))
		_, _ = to.Write(frame)
	}
	return to.Flush()
}

// readFrame returns nil for an empty frame.
func readFrame(from *bufio.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(from, size[:]); err != nil || size == [4]byte{} {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(from, frame)
	return frame, err
}

// serve is the child's side.
func serve(filter string, in *bufio.Reader, out *bufio.Writer) error {
	program, err := Compile(filter)
	if err != nil {
		return err
	}
	if err := limitMemory(); err != nil {
		return err
	}
	var dog watchdog
	go dog.watch()
	for {
		value, err := readFrame(in)
		if err != nil {
			return err
		}
		key, err := readFrame(in)
		if err != nil {
			return err
		}
		dog.ticks.Store(int64(timeFor(value, key) / tick))
		matches, err := program.run(context.Background(), value, key)
		dog.ticks.Store(0)
		verdict := []byte{verdictNo}
		if failure, failed := errors.AsType[Failure](err); failed {
			verdict = append([]byte{verdictFailure}, failure...)
		} else if matches {
			verdict[0] = verdictYes
		}
		if err := writeFrames(out, verdict); err != nil {
			return err
		}
	}
}
