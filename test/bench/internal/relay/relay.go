// Package relay is the cheapest way that we know for three processes to store a Kafka client's records on a majority.
// It shows the limit of a machine.
//
// Each process reads Produce requests into huge pages, checks their CRCs, and writes them from there with direct,
// synchronous I/O. The leader also forwards them, and answers after the second sync. Each process overwrites one file
// in a circle, so the file system allocates nothing. The leader serves consumers without a check.
//
// A relay has one topic and one producer at a time. It does not validate records, detect duplicates, hash, elect or
// recover.
package relay

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Topic is the name of a relay's only topic.
const Topic = "relay"

// roleVariable has the role of a child process, as JSON.
const roleVariable = "VTOP_RELAY_ROLE"

// Config describes a relay.
type Config struct {
	// Dir gets a file for each process. A later relay reuses them, which saves the time to fill them.
	Dir string
	// FileMiB is the size of each file. A consumer can read only records that have not been overwritten.
	FileMiB int64
	Ranges  int32
}

type role struct {
	Config
	Name string
	// Followers has the addresses of the other processes, if this one leads.
	Followers []string
}

// Relay is a leader and two followers.
type Relay struct {
	// Addr is the address for Kafka clients.
	Addr string
	// processes has the leader last.
	processes []*exec.Cmd
}

// Start runs this program three more times. The program must call Main first.
func Start(config Config) (*Relay, error) {
	r, leader := &Relay{}, role{Config: config, Name: "leader"}
	for _, name := range []string{"follower-1", "follower-2"} {
		addr, err := r.spawn(role{Config: config, Name: name})
		if err != nil {
			r.Stop()
			return nil, err
		}
		leader.Followers = append(leader.Followers, addr)
	}
	var err error
	if r.Addr, err = r.spawn(leader); err != nil {
		r.Stop()
		return nil, err
	}
	return r, nil
}

// spawn starts one process, and waits until it has printed its address.
func (r *Relay) spawn(as role) (addr string, err error) {
	text, err := json.Marshal(as)
	if err != nil {
		return "", err
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stderr = append(os.Environ(), roleVariable+"="+string(text)), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	r.processes = append(r.processes, cmd)
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("the relay's %s ended before it was ready: %w", as.Name, err)
	}
	return strings.TrimSpace(line), nil
}

// PIDs returns the process ids of the followers and then the leader.
func (r *Relay) PIDs() (pids []int) {
	for _, cmd := range r.processes {
		pids = append(pids, cmd.Process.Pid)
	}
	return pids
}

// Stop kills the processes and waits for them. The files remain.
func (r *Relay) Stop() {
	for _, cmd := range r.processes {
		_ = cmd.Process.Kill() // it may have ended with its peer
		_ = cmd.Wait()
	}
}

// Main returns immediately, unless Start has started this process. Then it never returns.
func Main() {
	text := os.Getenv(roleVariable)
	if text == "" {
		return
	}
	// As in vtopd, this lets the runtime's monitor thread wake up less often. It fails in a build with cgo.
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(time.Millisecond), 0)
	var as role
	if err := json.Unmarshal([]byte(text), &as); err != nil {
		exit(err)
	}
	exit(as.run())
}

func (as role) run() error {
	file, err := openRing(filepath.Join(as.Dir, as.Name), as.FileMiB<<20)
	if err != nil {
		return err
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return err
	}
	ready := func() { fmt.Println(listener.Addr()) }
	if as.Followers == nil {
		return follow(listener, file, ready)
	}
	l, err := newLeader(as, file)
	if err != nil {
		return err
	}
	ready()
	return l.listen(listener)
}

// exit ends the process, and with it all its goroutines.
func exit(err error) {
	report(err)
	os.Exit(1)
}

// report prints an error, unless it only says that the other side has left.
func report(err error) {
	for _, left := range []error{io.EOF, io.ErrUnexpectedEOF, unix.ECONNRESET, unix.EPIPE} {
		if errors.Is(err, left) {
			return
		}
	}
	fmt.Fprintln(os.Stderr, "relay:", err)
}
