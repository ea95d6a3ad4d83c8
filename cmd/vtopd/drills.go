package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// faultDelay is the time for sending the response before the fault is injected.
	faultDelay = 100 * time.Millisecond
	// helperLimit limits the wait for a helper process to become ready.
	helperLimit = 5 * time.Second
	// envSuccessor holds the command line with which the helper restarts vtopd, as a JSON list.
	envSuccessor = "VTOP_DRILL_SUCCESSOR"
)

// drills injects faults into this process when vtopctl drill asks. It implements inspect.Drills.
type drills struct {
	// supervisor names the program that restarts this process. If it is empty, a helper process does the restart.
	supervisor string
	log        hclog.Logger
	busy       atomic.Bool // a fault is in progress
}

func newDrills(supervised bool, log hclog.Logger) *drills {
	return &drills{supervisor: supervisorOf(supervised, os.Getpid(), os.Getenv), log: log.Named("drill")}
}

// supervisorOf names the program that restarts this process: the supervisor declared with --supervised; systemd,
// which passes a service its own PID; or the container runtime, for PID 1. It returns "" without a supervisor.
func supervisorOf(supervised bool, pid int, environ func(string) string) string {
	switch {
	case supervised:
		return "its supervisor (--supervised)"
	case environ("SYSTEMD_EXEC_PID") == strconv.Itoa(pid):
		return "systemd"
	case pid == 1:
		return "the container's runtime"
	}
	return ""
}

// ReturnsBy implements inspect.Drills.
func (d *drills) ReturnsBy() string {
	if d.supervisor == "" {
		return "its own successor"
	}
	return d.supervisor
}

// Inject implements inspect.Drills.
func (d *drills) Inject(req adminapi.DrillRequest, act func() error) (*adminapi.DrillResult, error) {
	if os.Getpid() == 1 && req.Fault != adminapi.DrillRestart && !keepsRunning(req.Fault) {
		return nil, adminapi.Errorf(adminapi.CodeNotAllowed,
			"vtopd is process 1 of its container, so the kernel does not let it kill or pause itself").
			WithHint("run the container with an init process (docker run --init) and vtopd --supervised; node-restart, " +
				"slow-disk and cut-off work without that")
	}
	if !d.busy.CompareAndSwap(false, true) {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "another drill fault is in progress on this node")
	}
	if err := d.prepare(req, act); err != nil {
		d.busy.Store(false)
		return nil, adminapi.Errorf(adminapi.CodeInternal, "the fault could not be prepared: %v", err)
	}
	if keepsRunning(req.Fault) {
		return &adminapi.DrillResult{PID: os.Getpid()}, nil
	}
	return &adminapi.DrillResult{PID: os.Getpid(), InMS: faultDelay.Milliseconds()}, nil
}

// keepsRunning reports whether the process runs throughout a fault, and so ends it without a helper.
func keepsRunning(fault string) bool {
	return fault == adminapi.DrillSlowDisk || fault == adminapi.DrillCutOff
}

// prepare first starts the helper that will resume or restart this process, and then schedules the fault.
func (d *drills) prepare(req adminapi.DrillRequest, act func() error) error {
	pause := time.Duration(req.PauseMS) * time.Millisecond
	if keepsRunning(req.Fault) { // it starts immediately, because it does not affect the response
		if err := act(); err != nil {
			return err
		}
		time.AfterFunc(pause, func() {
			d.busy.Store(false)
			d.log.Info("a drill fault has ended", "fault", req.Fault)
		})
		return nil
	}
	if req.Fault == adminapi.DrillPause {
		if err := startHelper("pause", pause.String()); err != nil {
			return err
		}
		time.AfterFunc(faultDelay+pause+time.Second, func() { d.busy.Store(false) })
		return nil
	}
	if d.supervisor == "" {
		if err := startHelper("succeed", "-"); err != nil {
			return err
		}
	}
	time.AfterFunc(faultDelay, func() {
		if err := d.terminate(req.Fault, act); err != nil {
			d.log.Error("failed to inject a drill fault", "fault", req.Fault, "error", err)
			d.busy.Store(false)
		}
	})
	return nil
}

// terminate ends the process in the way that the fault requires.
func (d *drills) terminate(fault string, wipe func() error) error {
	if fault == adminapi.DrillRestart {
		return syscall.Kill(os.Getpid(), syscall.SIGTERM)
	}
	if err := wipe(); err != nil {
		return err
	}
	return syscall.Kill(os.Getpid(), syscall.SIGKILL)
}

// startHelper starts this program as a helper process, and waits until it is ready. The helper has its own session,
// so signals to this process group or terminal don't reach it. It detects the exit of this process through a pipe.
func startHelper(job, arg string) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	argv, err := json.Marshal(append([]string{exe}, os.Args[1:]...))
	if err != nil {
		return err
	}
	alive, keep, err := os.Pipe()
	if err != nil {
		return err
	}
	cmd := exec.Command(exe, helperName, strconv.Itoa(os.Getpid()), job, arg)
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{alive}
	cmd.Env = append(os.Environ(), envSuccessor+"="+string(argv))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	_ = alive.Close()
	if err != nil {
		return errors.Join(err, keep.Close())
	}
	ready := make(chan error, 1)
	go func() {
		_, err := bufio.NewReader(stdout).ReadString('\n')
		ready <- err
		_ = cmd.Wait() // returns only if the helper exits before this process
		_ = keep.Close()
	}()
	select {
	case err := <-ready:
		if err != nil {
			return fmt.Errorf("helper: %w", err)
		}
		return nil
	case <-time.After(helperLimit):
		_ = cmd.Process.Kill()
		return fmt.Errorf("helper process was not ready within %s", helperLimit)
	}
}

const helperName = "drill-helper"

// helperCommand is the internal command that startHelper runs.
func helperCommand() *cobra.Command {
	return &cobra.Command{
		Use: helperName, Hidden: true, Args: cobra.ExactArgs(3),
		RunE: func(_ *cobra.Command, args []string) error {
			signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
			parent, err := os.FindProcess(os.Getppid()) // a handle stays safe if the PID is reused
			if err != nil {
				return err
			}
			if args[0] != strconv.Itoa(parent.Pid) {
				return fmt.Errorf("process %s has exited: its helper's parent is now %d", args[0], parent.Pid)
			}
			alive := os.NewFile(3, "alive")
			gone := make(chan struct{})
			go func() {
				_, _ = io.Copy(io.Discard, alive)
				close(gone)
			}()
			fmt.Println("ready")
			switch args[1] {
			case "pause":
				return helpPause(parent, args[2], gone)
			case "succeed":
				<-gone
				return restartParent(parent.Pid)
			}
			return fmt.Errorf("%w: helper for %q", errUsage, args[1])
		},
	}
}

// helpPause both stops and resumes the parent. If the parent stopped itself, a delay could let SIGCONT arrive first,
// and the parent would stay stopped.
func helpPause(parent *os.Process, text string, gone <-chan struct{}) error {
	pause, err := time.ParseDuration(text)
	if err != nil {
		return err
	}
	time.Sleep(faultDelay)
	if err := parent.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	select {
	case <-gone:
	case <-time.After(pause):
	}
	return parent.Signal(syscall.SIGCONT)
}

// restartParent replaces the helper with the parent's command. The parent's files and locks are already released, but
// it may still be in the process table.
func restartParent(pid int) error {
	var argv []string
	if err := json.Unmarshal([]byte(os.Getenv(envSuccessor)), &argv); err != nil || len(argv) == 0 {
		return fmt.Errorf("%w: %s: %w", errUsage, envSuccessor, err)
	}
	for range 50 {
		if errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			break
		}
		time.Sleep(10 * time.Millisecond) // limited, because a zombie may never be reaped
	}
	if err := os.Unsetenv(envSuccessor); err != nil {
		return err
	}
	signal.Reset()
	if err := unix.Dup2(2, 1); err != nil { // standard output was the pipe to the parent
		return err
	}
	syscall.CloseOnExec(3)
	return syscall.Exec(argv[0], argv, os.Environ())
}
