//go:build cluster

package kafkadiff

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	admin    = "admin" // a super user
	guest    = "guest" // has only the ACLs that a script creates
	password = "password-of-the-tests"
	// patience only ends a test that hangs.
	patience = 3 * time.Minute
	// maxRequests is the number of requests that a server works on at the same time.
	maxRequests = 24
)

// server is one broker, with logins and ACLs.
type server struct {
	t    *testing.T
	name string
	addr string
	// restart stops the broker and starts it again. With crash, vtop is killed. Kafka always stops gracefully, because
	// it does not promise to keep a single replica through a crash.
	restart func(crash bool) error
	// lags is set if the broker applies a change of the metadata only after it has answered.
	lags bool

	turns chan struct{}
	mu    sync.Mutex
	idle  map[string][]*harness.Raw // by user

	// emptyID is held by a step that uses the empty transactional id, the only name that scripts share. Kafka fails the
	// check of a write if another one with the same id arrives meanwhile.
	emptyID sync.Mutex

	probing       sync.Mutex
	probed, begun atomic.Int64
}

// pair has the two servers that are compared.
type pair struct{ kafka, vtop *server }

func newServer(t *testing.T, name, addr string, restart func(bool) error) *server {
	return &server{t: t, name: name, addr: addr, restart: restart, turns: make(chan struct{}, maxRequests),
		idle: map[string][]*harness.Raw{}}
}

// startKafka starts Apache Kafka. Its settings only make the background work prompt and the start cheap, and allow
// long sessions.
func startKafka(t *testing.T) *server {
	a := external.StartApacheWithUsers(t, password, []string{admin, guest}, "log.dirs="+dataDir(t),
		"log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0", "log.cleaner.backoff.ms=200",
		"log.cleaner.dedupe.buffer.size=2097152", "offsets.topic.num.partitions=1",
		"transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=200",
		"group.initial.rebalance.delay.ms=0", "group.consumer.assignment.interval.ms=0",
		fmt.Sprint("group.consumer.max.session.timeout.ms=", memberTimeout),
		"share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.min.isr=1",
		"group.share.assignment.interval.ms=0", "group.share.max.session.timeout.ms="+longLock,
		"group.share.min.record.lock.duration.ms=1000", "group.share.max.record.lock.duration.ms="+longLock,
		"controller.quorum.append.linger.ms=1", "broker.heartbeat.interval.ms=500", "broker.session.timeout.ms=120000")
	s := newServer(t, "Kafka", a.Seeds()[0], func(bool) error { return a.Restart(1) })
	s.lags = true
	return s
}

// startVtop starts one vtopd from the directory bin. Empty means this build.
func startVtop(t *testing.T, bin string) *server {
	dir := dataDir(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Bin: bin, Dir: func(int) string { return dir },
		Flags: []string{"--kafka-sasl-mechanisms", "PLAIN", "--kafka-sasl-plain-without-tls", "--log-level", "warn",
			"--super-users", "User:" + admin, "--rack", "r1"}})
	n, file := c.Nodes[0], filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"user", "create", admin, "--password-file", file},
		{"user", "create", guest, "--password-file", file},
		{"acl", "enforce", "--yes"},
	} {
		if _, said, code := n.Ctl(args...); code != 0 {
			t.Fatalf("vtopctl %v: exit %d: %s", args, code, said)
		}
	}
	return newServer(t, "vtop", n.Kafka, func(crash bool) error {
		if crash {
			n.Kill()
		} else if code := n.Stop(patience); code != 0 {
			return fmt.Errorf("vtopd exited with %d", code)
		}
		n.Start()
		return harness.Within(patience, func() error { return n.Get("/readyz", nil) })
	})
}

// dataDir returns a directory in memory if there is room, because thousands of small logs mostly wait for fsync.
func dataDir(t *testing.T) string {
	const memory, room = "/dev/shm", 8 << 30
	var fs syscall.Statfs_t
	if err := syscall.Statfs(memory, &fs); err != nil || fs.Bavail*uint64(fs.Bsize) < room {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(memory, "vtop-kafkadiff-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// restart restarts both servers at the same time.
func (p pair) restart(crash bool) error {
	done := make(chan error, 1)
	p.kafka.disconnect()
	p.vtop.disconnect()
	go func() { done <- p.kafka.restart(crash) }()
	return errors.Join(p.vtop.restart(crash), <-done)
}

// ask sends a request as a user. An error means that the connection broke.
func (s *server) ask(user string, req kmsg.Request) (kmsg.Response, error) {
	s.turns <- struct{}{}
	defer func() { <-s.turns }()
	return s.askNow(user, req)
}

// askNow is ask without waiting for a turn.
func (s *server) askNow(user string, req kmsg.Request) (kmsg.Response, error) {
	raw, err := s.connection(user)
	if err != nil {
		return nil, err
	}
	resp, err := raw.Ask(req, patience)
	if err != nil {
		return nil, errors.Join(err, raw.Conn.Close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle[user] = append(s.idle[user], raw)
	return resp, nil
}

// askAlone is like ask, over a new connection.
func (s *server) askAlone(user string, req kmsg.Request) (kmsg.Response, error) {
	s.turns <- struct{}{}
	defer func() { <-s.turns }()
	raw, err := s.dial(user)
	if err != nil {
		return nil, err
	}
	defer raw.Conn.Close()
	return raw.Ask(req, patience)
}

// connection returns an idle connection of the user, or a new one.
func (s *server) connection(user string) (*harness.Raw, error) {
	s.mu.Lock()
	if idle := s.idle[user]; len(idle) > 0 {
		defer s.mu.Unlock()
		s.idle[user] = idle[1:]
		return idle[0], nil
	}
	s.mu.Unlock()
	return s.dial(user)
}

func (s *server) dial(user string) (*harness.Raw, error) {
	raw := harness.DialRaw(s.t, s.addr)
	if _, err := raw.Ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}, patience); err != nil {
		return nil, err
	}
	resp, err := raw.Ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)}, patience)
	if err != nil {
		return nil, err
	}
	return raw, kerr.ErrorForCode(resp.(*kmsg.SASLAuthenticateResponse).ErrorCode)
}

func (s *server) disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for user, idle := range s.idle {
		for _, raw := range idle {
			_ = raw.Conn.Close()
		}
		delete(s.idle, user)
	}
}

// settle waits until the broker acts on all changes that it has acknowledged. Kafka shows a group of changes before it
// acts on them, but handles one group after the other. So two later changes must become visible in turn.
func (s *server) settle() error {
	if !s.lags {
		return nil
	}
	return errors.Join(s.probe(), s.probe())
}

// probe waits until a change that began after the call is visible. Concurrent calls share that change.
func (s *server) probe() error {
	needed := s.begun.Load() + 1
	s.probing.Lock()
	defer s.probing.Unlock()
	if s.probed.Load() >= needed {
		return nil
	}
	n, client := s.begun.Add(1), kmsg.StringPtr("probe")
	_, err := s.ask(admin, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: client}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: float64(n)}}}}})
	for limit := harness.NewLimit(patience); err == nil && !limit.Over(); time.Sleep(2 * time.Millisecond) {
		var resp kmsg.Response
		if resp, err = s.ask(admin, &kmsg.DescribeClientQuotasRequest{Strict: true,
			Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "client-id", Match: client}}}); err != nil {
			break
		}
		if found := resp.(*kmsg.DescribeClientQuotasResponse).Entries; len(found) > 0 &&
			found[0].Values[0].Value == float64(n) {
			s.probed.Store(n)
			return nil
		}
	}
	return errors.Join(errors.New("a change of a quota did not become visible"), err)
}
