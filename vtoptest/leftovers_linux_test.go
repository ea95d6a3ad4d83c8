package vtoptest_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/vtop-log/vtop/internal/base/sweeptest"
	"github.com/vtop-log/vtop/vtoptest"
)

// openFiles lists the files and sockets of this process.
func openFiles(t *testing.T) (targets []string) {
	links, err := filepath.Glob("/proc/self/fd/*")
	must(t, err)
	for _, link := range links {
		if target, err := os.Readlink(link); err == nil { // that of the directory itself is gone
			targets = append(targets, target)
		}
	}
	return targets
}

// Twenty clusters of three nodes run at the same time. Each ends after another fault, while a client writes.
func TestStart_TwentyClustersLeaveNothingBehind(t *testing.T) {
	clusters := sweeptest.Size(t, 4, 20) // one for each fault, or five
	if testing.Short() {
		clusters = 4
	}
	l, err := net.Listen("tcp", "127.0.0.1:0") // Go keeps the files of its poller
	must(t, err)
	must(t, l.Close())
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	t.Setenv("GOTMPDIR", temp)
	files, goroutines := openFiles(t), goleak.IgnoreCurrent()

	var tests, running sync.WaitGroup
	running.Add(clusters)
	for i := range clusters {
		tests.Go(func() { // t.Parallel would run only as many as there are CPUs
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				arrive := sync.OnceFunc(running.Done)
				defer arrive()
				c := vtoptest.Start(t, vtoptest.Config{})
				c.CreateTopic(t, "orders", 1)
				w := startWriter(t, c, "orders", quick...)
				w.awaitMore(t)
				if left, _ := os.ReadDir(temp); len(left) == 0 {
					t.Error("the data is not in the temporary directory")
				}
				arrive()
				running.Wait()
				leader := c.Leader(t, "orders", 0)
				[]func(){leader.Kill, leader.Pause, func() { leader.Restart(t) }, func() { c.MoveLease(t, "orders", 0) }}[i%4]()
				w.awaitMore(t)
				w.check(t)
			})
		})
	}
	tests.Wait()

	stacks := make([]byte, 1<<20) // goleak would wait a little
	if text := string(stacks[:runtime.Stack(stacks, true)]); strings.Contains(text, "hashicorp") {
		t.Errorf("goroutines of Raft or gossip are left:\n%s", text)
	}
	goleak.VerifyNone(t, goroutines)
	for _, file := range openFiles(t) {
		if !slices.Contains(files, file) {
			t.Errorf("%s is still open", file)
		}
	}
	if left, err := os.ReadDir(temp); len(left) > 0 || err != nil {
		t.Errorf("the temporary directory has %v (%v)", left, err)
	}
}
