package dev

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/wait"
)

const parentInterval = 50 * time.Millisecond

// firstParent is read as early as possible, because a process whose parent ends gets another one.
var firstParent = os.Getppid()

// untilParentEnds returns a context that ends with the parent process, and a function that ends the watch.
//
// It polls, because Linux sends the parent-death signal when the thread that started this process ends. Test runners
// start processes from threads that don't last.
func untilParentEnds(ctx context.Context) (_ context.Context, stop func(), _ error) {
	if os.Getppid() != firstParent || adoptedBy(firstParent) {
		return nil, nil, errors.New("--exit-with-parent: the parent process has already ended")
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		for os.Getppid() == firstParent {
			if wait.Sleep(ctx, parentInterval) != nil {
				return
			}
		}
	})
	return ctx, func() { cancel(); watching.Wait() }, nil
}

// adoptedBy reports whether parent is known not to have started this process. A process is in the session of the one
// that started it, unless it leads its own. The number 1 proves nothing: in a container, that can be the test runner.
func adoptedBy(parent int) bool {
	own, err := unix.Getsid(0)
	if err != nil || own == os.Getpid() {
		return false
	}
	other, err := unix.Getsid(parent)
	return err == nil && other != own
}
