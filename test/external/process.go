package external

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// Process is a program that runs until it is stopped or the test ends.
type Process struct {
	pid     int
	logPath string
	ended   chan struct{}
}

// Start starts cmd and appends its output to the file logPath. If the test fails, it prints the last lines.
func Start(t testing.TB, cmd *exec.Cmd, logPath string) (*Process, error) {
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Pdeathsig = true, syscall.SIGKILL
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{pid: cmd.Process.Pid, logPath: logPath, ended: make(chan struct{})}
	go func() {
		_ = cmd.Wait()
		close(p.ended)
	}()
	t.Cleanup(func() {
		if err := p.Stop(syscall.SIGKILL); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			lines := strings.Split(p.Log(), "\n")
			t.Logf("--- last lines of %s\n%s", logPath, strings.Join(lines[max(0, len(lines)-30):], "\n"))
		}
	})
	return p, nil
}

// Runs reports whether the program has not exited yet.
func (p *Process) Runs() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// Signal sends a signal to the program and its children, unless it has exited.
func (p *Process) Signal(sig syscall.Signal) {
	if p.Runs() {
		_ = syscall.Kill(-p.pid, sig)
	}
}

// Stop sends a signal, and waits for the program to exit.
func (p *Process) Stop(sig syscall.Signal) error {
	p.Signal(sig)
	return harness.Within(4*time.Minute, func() error {
		if p.Runs() {
			return fmt.Errorf("process %d did not exit after signal %d", p.pid, sig)
		}
		return nil
	})
}

// Log returns the output of the program so far.
func (p *Process) Log() string {
	b, err := os.ReadFile(p.logPath)
	if err != nil {
		return err.Error()
	}
	return string(b)
}
