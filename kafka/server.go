package kafka

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/resend"
	"github.com/vtop-log/vtop/internal/base/traffic"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/kafka/internal/detour"
	"github.com/vtop-log/vtop/kafka/internal/fetchset"
	"github.com/vtop-log/vtop/loglimit"
)

// errStopped is the reason for closing a connection when the server shuts down.
var errStopped = fmt.Errorf("kafka server: %w", vtop.ErrClosed)

// Server serves Kafka clients from a Node. Serve may be called for several listeners. Close stops them all and waits
// for every goroutine.
type Server struct {
	// Set once.
	cfg     Config
	node    Node
	shares  *queues.Service
	log     hclog.Logger
	audit   *audit.Trail
	metrics *serverMetrics
	topics  *topicMetrics
	apis    []api // apiTable. A handler that used that name would cause an initialization cycle.

	pool      bufferPool
	calls     sync.Pool // of *produceCall
	requests  *budget
	responses *budget
	work      *budget // memory for processing requests with many array elements, and for large responses
	leaders   leaderTable
	encoded   rangeCache
	pings     pingTable
	turns     turnTable
	setRoom   fetchset.Room
	traffic   traffic.Table
	detours   detour.Watch
	declared  declarationTable
	quotas    clientQuotas
	logins    serverLogins
	remoteLog *loglimit.ByAddress // rate-limits the log lines that remote hosts cause

	// tierSearches counts the parallel searches by time (tiers.go).
	tierSearches *semaphore.Weighted

	// resends and acknowledged show with which batch an unknown producer may begin (produce_order.go).
	resends      resend.Table
	acknowledged resend.Acknowledged

	ctx      context.Context
	cancel   context.CancelCauseFunc
	draining chan struct{} // closed under mu at shutdown, when the server stops reading requests
	wg       sync.WaitGroup

	mu        sync.Mutex
	listeners map[net.Listener]int // with their positions
	conns     map[*conn]struct{}
	perIP     map[string]int
	silent    list.List // the connections that have not sent a request yet, oldest first
	cutOff    bool      // see SetCutOff
}

// New makes a server, and registers its metrics with reg, which may be nil. One registry can serve only one Server.
func New(cfg Config, node Node, reg prometheus.Registerer, log hclog.Logger) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Server{
		cfg: cfg, node: clientNode{node, cfg.identifiesClients()},
		log: log.Named("kafka"), audit: cfg.Audit, metrics: newMetrics(reg), apis: apiTable,
		remoteLog: loglimit.New(log.Named("kafka")),
		quotas:    clientQuotas{limit: cfg.MaxConnections, byID: map[quotaKey]*clientQuota{}},
		requests:  newBudget(cfg.RequestBytes), responses: newFetchBudget(cfg.ResponseBytes),
		work: newBudget(cfg.RequestBytes), tierSearches: semaphore.NewWeighted(maxTierSearches),
		draining: make(chan struct{}), listeners: map[net.Listener]int{}, conns: map[*conn]struct{}{},
		perIP: map[string]int{}, topics: newTopicMetrics(cfg.MetricsMaxTopics, node.State),
	}
	s.shares, s.setRoom.Size = node.Shares(), setRoom
	if s.audit == nil {
		s.audit = audit.New(log)
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.startLogins()
	if reg != nil {
		s.registerGauges(reg)
	}
	return s, nil
}

// Serve accepts connections from l until l fails or the server closes; then it returns vtop.ErrClosed. It closes l.
// The connections belong to the first listener.
func (s *Server) Serve(l net.Listener) error { return s.ServeListener(0, l) }

// ServeListener is Serve for the listener at a position: 1 is the first of Config.MoreListeners.
func (s *Server) ServeListener(position int, l net.Listener) error {
	defer l.Close()
	all := s.cfg.listeners()
	if position < 0 || position >= len(all) {
		return fmt.Errorf("kafka: listener %d: must be 0 to %d", position, len(all)-1)
	}
	p := &port{all[position], position}
	s.mu.Lock()
	if s.isDraining() {
		s.mu.Unlock()
		return errStopped
	}
	s.listeners[l] = position
	s.wg.Add(1)
	s.mu.Unlock()
	defer s.wg.Done()
	for {
		nc, err := l.Accept()
		if err == nil {
			s.admit(nc, p)
			continue
		}
		if s.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return errStopped
		}
		// Errors such as "too many open files" are temporary, so keep listening.
		s.log.Warn("cannot accept a connection; retrying", "error", err, "pause", acceptPause)
		select {
		case <-time.After(acceptPause):
		case <-s.draining:
			return errStopped
		}
	}
}

const acceptPause = 100 * time.Millisecond

// admit starts serving a connection, or closes it immediately if a connection limit is reached (I13).
func (s *Server) admit(nc net.Conn, p *port) {
	ip, _, err := net.SplitHostPort(nc.RemoteAddr().String())
	if err != nil {
		ip = nc.RemoteAddr().String()
	}
	limitUnsent(nc)
	s.mu.Lock()
	if s.cutOff {
		s.mu.Unlock()
		discardOnClose(nc)
		nc.Close()
		return
	}
	full := s.cfg.MaxConnectionsPerIP > 0 && s.perIP[ip] >= s.cfg.MaxConnectionsPerIP ||
		len(s.conns) >= s.cfg.MaxConnections && !s.makeRoomLocked()
	if s.isDraining() || full {
		open := len(s.conns)
		s.mu.Unlock()
		s.metrics.refusedConns.Inc()
		if full {
			s.remoteLog.Log(hclog.Warn, nc.RemoteAddr().String(), "too many connections, refused a new one",
				"open", open, "limit", s.cfg.MaxConnections, "limit_per_address", s.cfg.MaxConnectionsPerIP)
		}
		nc.Close()
		return
	}
	c := newConn(s, p, nc, ip)
	if !p.AdmitsAnonymous() {
		c.waiting = listPlace{&s.logins.waiting, s.logins.waiting.PushBack(c)}
	}
	s.conns[c], c.silent = struct{}{}, listPlace{&s.silent, s.silent.PushBack(c)}
	s.perIP[ip]++
	s.metrics.conns.Inc()
	s.wg.Go(func() {
		c.serve()
		s.forget(c)
	})
	s.mu.Unlock()
}

func (s *Server) forget(c *conn) {
	s.metrics.conns.Dec()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	c.waiting.leave()
	c.silent.leave()
	if s.perIP[c.ip]--; s.perIP[c.ip] <= 0 {
		delete(s.perIP, c.ip)
	}
}

// Close stops accepting connections and reading requests. It responds to the pending requests until ctx ends, then
// closes every connection and waits for all goroutines. Afterwards the server no longer calls the Node, except from
// done callbacks that the Node still holds. Close may be called more than once.
func (s *Server) Close(ctx context.Context) error {
	s.mu.Lock()
	if !s.isDraining() {
		close(s.draining)
		s.logins.stop()
		for l := range s.listeners {
			l.Close()
		}
		for c := range s.conns {
			c.socket.SetReadDeadline(time.Unix(1, 0)) // wakes the reader; it sees draining
		}
	}
	s.mu.Unlock()
	quiet := make(chan struct{})
	go func() { s.wg.Wait(); close(quiet) }()
	select {
	case <-quiet:
	case <-ctx.Done():
		s.cancel(errStopped)
		s.Disconnect()
		<-quiet
	}
	s.cancel(errStopped)
	s.remoteLog.Close()
	s.audit.Flush()
	return nil
}

// Disconnect closes all client connections without waiting for their responses. The server remains usable.
func (s *Server) Disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.socket.Close()
	}
}

// Connections returns the number of open client connections.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// isDraining reports whether Close has begun.
func (s *Server) isDraining() bool {
	select {
	case <-s.draining:
		return true
	default:
		return false
	}
}
