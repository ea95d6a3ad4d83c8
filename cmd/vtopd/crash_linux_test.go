package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// crashes are the ways in which Go ends a process, by a text of their report.
var crashes = map[string]func(){
	"panic: a bug":             func() { panic("a bug") },
	"nil pointer":              func() { var c *config; fmt.Println(c.DataDir) },
	"unlock of unlocked mutex": func() { new(sync.Mutex).Unlock() },
	"SIGQUIT":                  func() { _ = syscall.Kill(os.Getpid(), syscall.SIGQUIT) },
	"stack overflow": func() {
		debug.SetMaxStack(1 << 20)
		var deeper func() int
		deeper = func() int { return deeper() + 1 }
		deeper()
	},
	"out of memory": func() {
		_ = syscall.Setrlimit(syscall.RLIMIT_AS, &syscall.Rlimit{Cur: 8 << 30, Max: 8 << 30})
		fmt.Println(len(make([]byte, 16<<30)), make([]byte, 16<<30)[:1])
	},
}

const envCrash = "TEST_CRASH"

// crashInMain runs main with a named pipe as its configuration file, and crashes while main waits for the contents.
func crashInMain(crash func(), pipe string) {
	go func() {
		file, err := os.OpenFile(pipe, os.O_WRONLY, 0)
		if err != nil {
			os.Exit(exitFailed)
		}
		defer file.Close()
		var core syscall.Rlimit
		_ = syscall.Getrlimit(syscall.RLIMIT_CORE, &core)
		fmt.Printf("core limit %d\n", core.Cur)
		crash()
		select {}
	}()
	os.Args = []string{"vtopd", "--config", pipe}
	main()
}

// Supervisors don't restart vtopd after exit code 2, which is also Go's code for a crash.
func TestMain_CrashEndsWithASignal(t *testing.T) {
	if name, pipe, ok := strings.Cut(os.Getenv(envCrash), "@"); ok {
		crashInMain(crashes[name], pipe)
	}
	for name := range crashes {
		for where, flags := range map[string]uintptr{"on a host": 0, "as process 1": syscall.CLONE_NEWPID} {
			t.Run(name+" "+where, func(t *testing.T) {
				pipe := filepath.Join(t.TempDir(), "vtopd.toml")
				if err := syscall.Mkfifo(pipe, 0o600); err != nil {
					t.Fatal(err)
				}
				cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestMain_CrashEndsWithASignal$")
				cmd.Env = []string{envCrash + "=" + name + "@" + pipe}
				cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: flags}
				out, err := cmd.CombinedOutput()
				if cmd.ProcessState == nil && flags != 0 {
					t.Skipf("did not run: cannot create a PID namespace: %v", err)
				}
				status := cmd.ProcessState.Sys().(syscall.WaitStatus)
				// The race detector's runtime has other words for a failed allocation.
				report := strings.Replace(string(out), "too many address space collisions for -race mode", "out of memory", 1)
				if !status.Signaled() || !strings.Contains(report, name) || !strings.Contains(report, "core limit 0\n") {
					t.Errorf("ended with %v, want a signal, a report and no core file:\n%.600s", err, out)
				}
			})
		}
	}
}

// The kernel ignores RLIMIT_CORE if core_pattern names a handler. Only a process that is not dumpable is safe then.
func TestAbortOnCrash_DumpableOnlyOnRequest(t *testing.T) {
	if os.Getenv(envCrash) != "" {
		abortOnCrash()
		dumpable, _ := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0)
		fmt.Printf("dumpable %d\n", dumpable)
		return
	}
	for name, tc := range map[string]struct{ traceback, limit, want string }{
		"by default":             {"", "0", "dumpable 0"},
		"with a limit alone":     {"", "100", "dumpable 0"},
		"as in the systemd unit": {"crash", "0", "dumpable 0"},
		"on request":             {"crash", "100", "dumpable 1"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -c "$0" || exit 77; exec "$@"`, tc.limit,
				os.Args[0], "-test.run=^TestAbortOnCrash_DumpableOnlyOnRequest$")
			cmd.Env = []string{envCrash + "=none", "GOTRACEBACK=" + tc.traceback}
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() == 77 {
				t.Skipf("did not run: %s", out)
			}
			if err != nil || !strings.Contains(string(out), tc.want) {
				t.Errorf("got %q, %v; want %s", out, err, tc.want)
			}
		})
	}
}
