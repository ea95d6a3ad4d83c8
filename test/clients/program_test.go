//go:build cluster

package clients

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// command is one line to a program.
type command struct {
	ID         int    `json:"id"`
	Op         string `json:"op"`
	Of         int    `json:"of,omitempty"`
	Topic      string `json:"topic,omitempty"`
	Ranges     int    `json:"ranges,omitempty"`
	Replicas   int    `json:"replicas,omitempty"`
	First      int    `json:"first,omitempty"`
	Count      int    `json:"count,omitempty"`
	Codec      string `json:"codec,omitempty"`
	Idempotent bool   `json:"idempotent,omitempty"`
	PerSecond  int    `json:"per_second,omitempty"`
	Group      string `json:"group,omitempty"`
	Instance   string `json:"instance,omitempty"`
	Protocol   string `json:"protocol,omitempty"`
	ResetToEnd bool   `json:"reset_to_end,omitempty"`
	Committed  bool   `json:"committed,omitempty"`
	CrashAt    string `json:"crash_at,omitempty"`
	Releases   []int  `json:"releases,omitempty"`
	PollMillis int    `json:"poll_ms,omitempty"`

	TransactionalID string   `json:"transactional_id,omitempty"`
	Endings         []string `json:"endings,omitempty"`
	Source          string   `json:"source,omitempty"`

	Topics []string `json:"topics,omitempty"`
	Apart  bool     `json:"apart,omitempty"`
}

// event is one line from a program.
type event struct {
	ID    int `json:"id"`
	Hello *struct {
		Client  string `json:"client"`
		Version string `json:"version"`
	} `json:"hello"`
	Records     []record `json:"records"`
	Accepted    []record `json:"accepted"`
	Acked       int      `json:"acked"`
	Warn        string   `json:"warn"`
	Done        bool     `json:"done"`
	Error       string   `json:"error"`
	Unsupported string   `json:"unsupported"`
}

// record is a record that the application received: [range, offset, "value"].
type record struct {
	r      int32
	offset int64
	value  string
	// at is when the driver has read it.
	at time.Time
}

// UnmarshalJSON reads [range, offset, "value"].
func (r *record) UnmarshalJSON(b []byte) error {
	r.at = time.Now()
	return json.Unmarshal(b, &[]any{&r.r, &r.offset, &r.value})
}

// unsupported is the error of an operation that a library doesn't have.
type unsupported string

func (u unsupported) Error() string { return string(u) }

// process is a running program.
type process struct {
	name  string
	cmd   *exec.Cmd
	in    io.WriteCloser
	ended chan struct{}

	mu     sync.Mutex
	hello  string // version; empty until the program said hello
	ops    map[int]*operation
	said   []string // the last lines of standard error
	notify chan struct{}
	killed bool
}

// operation is a command that was sent.
type operation struct {
	p  *process
	id int
	// guarded by p.mu
	records  []record
	accepted []record
	warned   []string
	end      *event
	stopped  bool // the driver asked for the end
}

// startProgram starts a program and waits until it said hello.
func startProgram(t testing.TB, c *client, seeds []string, as login) (*process, error) {
	t.Helper()
	argv := append(append([]string{}, c.argv...), strings.Join(seeds, ","))
	p := &process{name: c.name, cmd: exec.Command(argv[0], argv[1:]...), ended: make(chan struct{}),
		ops: map[int]*operation{}, notify: make(chan struct{})}
	p.cmd.Env = slices.Concat(os.Environ(), c.env, as.env(t))
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	var err error
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	said, err := p.cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	t.Cleanup(p.kill)
	go p.read(out, said)
	return p, p.until(time.Minute, "hello", func() (bool, error) { return p.hello != "", nil })
}

func (p *process) read(out, said io.Reader) {
	var wg sync.WaitGroup
	said = p.kept(said)
	wg.Go(func() {
		for s := bufio.NewScanner(said); s.Scan(); {
			p.mu.Lock()
			p.said = append(p.said[max(0, len(p.said)-20):], s.Text())
			p.mu.Unlock()
			p.take(event{}) // a test may be waiting for this line
		}
	})
	s := bufio.NewScanner(out)
	for s.Buffer(nil, 16<<20); s.Scan(); {
		var e event
		if err := json.Unmarshal(s.Bytes(), &e); err != nil {
			e = event{Warn: fmt.Sprintf("invalid event %q: %v", s.Text(), err)}
		}
		p.take(e)
	}
	wg.Wait()
	_ = p.cmd.Wait()
	close(p.ended)
	p.take(event{})
}

// kept copies standard error to a file in the directory VTOP_PROGRAM_LOGS, if that variable is set.
func (p *process) kept(said io.Reader) io.Reader {
	dir := os.Getenv("VTOP_PROGRAM_LOGS")
	if dir == "" {
		return said
	}
	f, err := os.Create(filepath.Join(dir,
		fmt.Sprintf("%s-%d.log", strings.ReplaceAll(p.name, " ", "_"), p.cmd.Process.Pid)))
	if err != nil {
		return said
	}
	return io.TeeReader(said, f)
}

func (p *process) take(e event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e.Hello != nil {
		p.hello = e.Hello.Version
	}
	if op := p.ops[e.ID]; op != nil {
		op.records, op.accepted = append(op.records, e.Records...), append(op.accepted, e.Accepted...)
		if e.Warn != "" {
			op.warned = append(op.warned[max(0, len(op.warned)-20):], e.Warn)
		}
		if e.Done {
			op.end = &e
		}
	}
	close(p.notify)
	p.notify = make(chan struct{})
}

// until calls done, with p.mu held, after every event until it returns true or an error.
func (p *process) until(limit time.Duration, what string, done func() (bool, error)) error {
	deadline := time.After(limit)
	for {
		p.mu.Lock()
		ok, err := done()
		notify, said, killed := p.notify, strings.Join(p.said, "\n"), p.killed
		p.mu.Unlock()
		if ok || err != nil {
			return err
		}
		select {
		case <-notify:
		case <-p.ended:
			p.mu.Lock()
			ok, err := done()
			p.mu.Unlock()
			if ok || err != nil {
				return err
			}
			return fmt.Errorf("the program exited (killed: %v) before %s; standard error: %s", killed, what, said)
		case <-deadline:
			return fmt.Errorf("%s: timed out after %s; standard error: %s", what, limit, said)
		}
	}
}

var nextID = struct {
	sync.Mutex
	n int
}{}

// send begins an operation.
func (p *process) send(cmd command) (*operation, error) {
	nextID.Lock()
	nextID.n++
	cmd.ID = nextID.n
	nextID.Unlock()
	op := &operation{p: p, id: cmd.ID}
	p.mu.Lock()
	p.ops[op.id] = op
	p.mu.Unlock()
	return op, p.write(cmd)
}

func (p *process) write(cmd command) error {
	b, err := json.Marshal(cmd)
	if err != nil {
		return err
	}
	_, err = p.in.Write(append(b, '\n'))
	return err
}

// call sends an operation and waits for its end.
func (p *process) call(cmd command, limit time.Duration) (*operation, error) {
	op, err := p.send(cmd)
	if err != nil {
		return nil, err
	}
	return op, op.wait(limit)
}

// kill sends SIGKILL to the program and its children.
func (p *process) kill() {
	p.mu.Lock()
	p.killed = true
	p.mu.Unlock()
	_ = p.signal(syscall.SIGKILL)
	<-p.ended
}

// signal sends a signal to the program and its children.
func (p *process) signal(sig syscall.Signal) error { return syscall.Kill(-p.cmd.Process.Pid, sig) }

// quit stops the program gracefully.
func (p *process) quit() error {
	_ = p.in.Close()
	select {
	case <-p.ended:
		return nil
	case <-time.After(60 * time.Second):
		p.kill()
		return errors.New("the program did not end within a minute of its last command")
	}
}

// stop asks the operation to end gracefully.
func (o *operation) stop() error {
	o.p.mu.Lock()
	o.stopped = true
	o.p.mu.Unlock()
	return o.p.write(command{Op: "stop", Of: o.id})
}

// wait waits for the operation to end. It returns the error that reached the application, or unsupported.
func (o *operation) wait(limit time.Duration) error {
	return o.p.until(limit, "the end of the operation", func() (bool, error) { return o.end != nil, o.failedLocked() })
}

func (o *operation) failedLocked() error {
	switch {
	case o.end == nil:
		return nil
	case o.end.Unsupported != "":
		return unsupported(o.end.Unsupported)
	case o.end.Error != "":
		return fmt.Errorf("reached the application: %s", o.end.Error)
	}
	return nil
}

// finish stops the operation and waits for its end.
func (o *operation) finish(limit time.Duration) error {
	if err := o.stop(); err != nil {
		return err
	}
	return o.wait(limit)
}

// acked returns the number of acknowledged records. It is valid after the operation has ended.
func (o *operation) acked() int {
	o.p.mu.Lock()
	defer o.p.mu.Unlock()
	if o.end == nil {
		return 0
	}
	return o.end.Acked
}

// got returns the records received so far.
func (o *operation) got() []record {
	o.p.mu.Lock()
	defer o.p.mu.Unlock()
	return o.records[:len(o.records):len(o.records)]
}

// untilRecords waits until done returns true for the records received so far.
func (o *operation) untilRecords(limit time.Duration, what string, done func([]record) bool) error {
	return o.p.until(limit, what, func() (bool, error) {
		if done(o.records) {
			return true, nil
		}
		if err := o.failedLocked(); err != nil {
			return false, err
		}
		if o.end != nil {
			return false, fmt.Errorf("the operation ended by itself before %s", what)
		}
		return false, nil
	})
}

// warnings returns the latest warnings, for error messages.
func (o *operation) warnings() string {
	o.p.mu.Lock()
	defer o.p.mu.Unlock()
	return strings.Join(o.warned, "; ")
}

func (o *operation) acceptedRecords() []record {
	o.p.mu.Lock()
	defer o.p.mu.Unlock()
	return slices.Clone(o.accepted)
}
