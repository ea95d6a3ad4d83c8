// Runtests runs "go test" with its arguments, and prints progress and the reasons of skipped tests. After a failure,
// its last lines are the test, its message and the command that repeats it. It never runs a test again.
//
// A flag and its value must be one argument, such as -timeout=20m.
package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

const progressEvery = 30 * time.Second

func main() {
	if !run(os.Stdout, os.Args[1:]) {
		os.Exit(1)
	}
}

// run reports whether go test passed, and found a test.
func run(out io.Writer, args []string) bool {
	r := newReport(out)
	err := follow(r, exec.Command(cmp.Or(os.Getenv("GO"), "go"), append([]string{"test", "-json"}, args...)...))
	if err == nil && r.passed+r.skipped == 0 {
		err = errors.New("no test matches")
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", r.passed, len(r.failures), r.skipped)
	if err != nil && len(r.failures) == 0 {
		fmt.Fprintf(out, "FAILED: go test %q: %v\n", args, err)
	}
	for _, f := range r.failures {
		fmt.Fprintf(out, "\nFAILED: %s\n%sTo repeat it: %s\n", f.id, f.message, repeatCommand(f.id, args, os.Environ()))
	}
	return err == nil
}

// follow runs cmd, and gives each line of its output to r.
func follow(r *report, cmd *exec.Cmd) error {
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	lines := make(chan []byte)
	go func() {
		defer close(lines)
		for in := bufio.NewReader(output); ; {
			line, err := in.ReadBytes('\n')
			lines <- line
			if err != nil {
				return
			}
		}
	}()
	began, tick := time.Now(), time.Tick(progressEvery)
	for {
		select {
		case line, open := <-lines:
			if !open {
				return cmd.Wait()
			}
			r.add(line)
		case <-tick:
			r.printProgress(time.Since(began))
		}
	}
}
