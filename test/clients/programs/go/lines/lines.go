// Package lines adapts command-line tools to the line protocol. It writes values to a producer's standard input, and
// reads records from a consumer's standard output.
package lines

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"sync"
	"syscall"

	"github.com/vtop-log/vtop/test/clients/programs/go/program"
)

// Tool is a command-line client. Its first four fields return a command line.
type Tool struct {
	CreateLine, ProduceLine, ConsumeLine func(cmd program.Command) []string
	GroupLine                            func(cmd program.Command) ([]string, error)
	// Parse reads a line of a consumer.
	Parse func(line string) (program.Record, bool)
	// Failed reports whether a line of standard error is a failure rather than information.
	Failed func(line string) bool
}

// CreateTopic runs the tool and checks its exit code.
func (t Tool) CreateTopic(_ context.Context, cmd program.Command) error {
	line := t.CreateLine(cmd)
	if out, err := exec.Command(line[0], line[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// Produce counts the records as acknowledged if the tool exits successfully and reports no failure.
func (t Tool) Produce(ctx context.Context, cmd program.Command, out *program.Out) (int, error) {
	p, err := t.start(t.ProduceLine(cmd), out)
	if err != nil {
		return 0, err
	}
	go func() { _, _ = io.Copy(io.Discard, p.out) }()
	var wrong error
	sent := program.Values(ctx, cmd, func(value []byte) {
		if _, err := p.in.Write(append(value, '\n')); err != nil && wrong == nil {
			wrong = err
		}
	})
	_ = p.in.Close()
	if err := errors.Join(wrong, p.wait(false)); err != nil {
		return 0, err
	}
	return sent, nil
}

// Transactional is a Tool whose producer commits at the end of its input, and aborts after SIGTERM. It prints the
// values that it has taken, without separators, and ignores empty lines.
type Transactional struct {
	Tool
	TransactLine func(cmd program.Command) []string
}

// Transact starts the tool once for each transaction.
func (t Transactional) Transact(ctx context.Context, cmd program.Command, out *program.Out) error {
	if cmd.Source != "" {
		return program.Unsupported("it cannot add offsets to a transaction")
	}
	for _, txn := range program.Transactions(ctx, cmd) {
		tool := t.Tool
		if !txn.Commit { // an abort reports the values that were not sent yet
			tool.Failed = func(string) bool { return false }
		}
		p, err := tool.start(t.TransactLine(cmd), out)
		if err != nil {
			return err
		}
		// kcat reads in blocks. If a signal finds it with a value left, it exits without the abort.
		_, err = p.in.Write(append(bytes.Join(txn.Values, []byte("\n")), bytes.Repeat([]byte("\n"), 4096)...))
		if err == nil {
			_, err = io.CopyN(io.Discard, p.out, int64(len(bytes.Join(txn.Values, nil))))
		}
		go func() { _, _ = io.Copy(io.Discard, p.out) }()
		if <-txn.MayEnd; !txn.Commit {
			p.term()
		}
		_ = p.in.Close()
		if err := errors.Join(err, p.wait(!txn.Commit)); err != nil {
			return err
		}
	}
	return nil
}

// Consume ends after cmd.Count records, or when ctx ends.
func (t Tool) Consume(ctx context.Context, cmd program.Command, out *program.Out) error {
	return t.read(ctx, t.ConsumeLine(cmd), cmd.Count, out)
}

// Group runs a member until ctx ends.
func (t Tool) Group(ctx context.Context, cmd program.Command, out *program.Out) error {
	line, err := t.GroupLine(cmd)
	if err != nil {
		return err
	}
	return t.read(ctx, line, 0, out)
}

func (t Tool) read(ctx context.Context, line []string, count int, out *program.Out) error {
	p, err := t.start(line, out)
	if err != nil {
		return err
	}
	// SIGTERM makes these tools commit, leave the group and exit.
	stop := context.AfterFunc(ctx, p.term)
	defer stop()
	n := 0
	for s := bufio.NewScanner(p.out); s.Scan(); {
		if r, ok := t.Parse(s.Text()); ok {
			out.Records(r)
			n++
		}
		if count > 0 && n == count {
			p.term()
		}
	}
	return p.wait(ctx.Err() != nil || count > 0 && n >= count)
}

type process struct {
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  io.Reader
	done sync.WaitGroup

	mu     sync.Mutex
	failed error
}

func (t Tool) start(line []string, out *program.Out) (*process, error) {
	p := &process{cmd: exec.Command(line[0], line[1:]...)}
	// Kill the tool when this program dies.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var err error
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if p.out, err = p.cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	said, err := p.cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	p.done.Go(func() {
		for s := bufio.NewScanner(said); s.Scan(); {
			if !t.Failed(s.Text()) {
				out.Warn("%s", s.Text())
				continue
			}
			p.mu.Lock()
			p.failed = errors.Join(p.failed, errors.New(s.Text()))
			p.mu.Unlock()
		}
	})
	return p, nil
}

func (p *process) term() { _ = p.cmd.Process.Signal(syscall.SIGTERM) }

// wait waits for the tool to exit. If it was asked to stop, any exit code is accepted.
func (p *process) wait(asked bool) error {
	p.done.Wait()
	err := p.cmd.Wait()
	if asked {
		err = nil
	}
	return errors.Join(p.failed, err)
}
