package child

import (
	"context"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
)

// LifelineVariable is set for a child whose standard input is a pipe that only its parent holds open. However the
// parent ends, the system closes that pipe. macOS has no other way to stop a child whose parent was killed.
const LifelineVariable = "VTOP_PARENT_LIFELINE"

// Start starts a child that does not receive the terminal's Ctrl-C, and stops when this process ends. The caller must
// wait for it with cmd.Wait, which holds the lifeline.
func Start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = attributes(syscall.SIGTERM)
	return startWithLifeline(cmd)
}

// StartDisposable is Start for a child that has nothing to save. Linux kills it when this process ends, even while it
// is paused.
func StartDisposable(cmd *exec.Cmd) error {
	cmd.SysProcAttr = attributes(syscall.SIGKILL)
	return startWithLifeline(cmd)
}

func startWithLifeline(cmd *exec.Cmd) error {
	cmd.Env = append(cmd.Environ(), LifelineVariable+"=1")
	if _, err := cmd.StdinPipe(); err != nil {
		return err
	}
	return cmd.Start()
}

// UntilParentEnds is the child's side of Start. It returns a context that ends with the parent, or ctx itself if this
// process has no lifeline. Its reader of standard input runs until either process ends.
func UntilParentEnds(ctx context.Context) context.Context {
	in, err := os.Stdin.Stat()
	if os.Getenv(LifelineVariable) == "" || err != nil || in.Mode()&fs.ModeNamedPipe == 0 {
		return ctx
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	return ctx
}
