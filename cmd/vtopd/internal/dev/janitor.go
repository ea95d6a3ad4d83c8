package dev

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

// JanitorCommand is the hidden subcommand of vtopd that must call RunJanitor.
const JanitorCommand = "dev-janitor"

// janitor is a process that owns a temporary directory, and deletes it however its users end.
type janitor struct {
	cmd *exec.Cmd
	dir string
	// inUse is the janitor's standard input. Each process that uses the directory holds it open, and never writes.
	inUse *os.File
}

// startJanitor returns once the directory exists. The janitor has its own session, so it survives a signal to this
// process group. It does not inherit standard output or error, whose readers would wait for it.
func startJanitor(exe string) (*janitor, error) {
	in, inUse, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	j := &janitor{cmd: exec.Command(exe, JanitorCommand), inUse: inUse}
	var complaint strings.Builder
	j.cmd.Stdin, j.cmd.Stderr, j.cmd.SysProcAttr = in, &complaint, &syscall.SysProcAttr{Setsid: true}
	out, err := j.cmd.StdoutPipe()
	if err == nil {
		err = j.cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(err, inUse.Close())
	}
	dir, err := io.ReadAll(out)
	if j.dir = string(dir); err != nil || j.dir == "" {
		err = errors.Join(err, inUse.Close(), j.cmd.Wait())
		return nil, fmt.Errorf("%s (%w)", strings.TrimPrefix(strings.TrimSpace(complaint.String()), "vtopd: "), err)
	}
	return j, nil
}

// finish returns when the janitor has exited and the directory is deleted. All nodes must have exited.
func (j *janitor) finish() error {
	_ = j.inUse.Close() // it has no data
	if j.cmd.Wait() == nil {
		return nil
	}
	return os.RemoveAll(j.dir) // the janitor was killed, or this returns its error
}

// RunJanitor creates a temporary directory, writes its path to out, and deletes it when in ends. It accepts no path,
// so it can delete nothing else.
func RunJanitor(in io.Reader, out io.WriteCloser) error {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, "vtop-dev-")
	if err != nil {
		return err
	}
	if _, err = io.WriteString(out, dir); err == nil {
		err = out.Close()
	}
	if err == nil {
		_, err = io.Copy(io.Discard, in)
	}
	return errors.Join(err, os.RemoveAll(dir))
}
