// Package console serves the cluster's state to a browser, as pages that are rendered here.
//
// It is a client like any other: it calls the admin port with the operator's certificate, and the Kafka port with the
// operator's login. A page is a function that returns its data, and a template of the same name in pages/. GET changes
// nothing; all changes go through change.go.
package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

const defaultPort = 9643

// ClientID is the console's name as a Kafka client.
const ClientID = "vtop-console"

// RegistryPatience is how long a page retries a schema registry.
const RegistryPatience = 500 * time.Millisecond

// headroomBytes is allocated and never used, so that the garbage collector waits for that much more garbage. Otherwise
// a search starts it after every few responses, and each time it marks all templates. A higher GOGC would do the same,
// but would also multiply the memory of many searches.
const headroomBytes = 48 << 20

// Config configures a console.
type Config struct {
	Fleet *fleet.Fleet
	// Label names the cluster on each page. Without it, Endpoint does, which is the fleet's address as it was given.
	Label, Endpoint string
	// Kafka has the login. Without Bootstrap, the console uses the addresses that the nodes advertise.
	Kafka records.Cluster
	// AdminFlags and KafkaFlags make the commands that pages show reach the same cluster. They are quoted for a shell.
	AdminFlags, KafkaFlags []string
	// NewDecoder returns the decoder for one read. It is nil without a schema registry.
	NewDecoder func() recordview.Decoder
	// Explain, if set, adds a hint to an error of package records.
	Explain func(error) error
	// Listen is HOST:PORT. If it is empty, the console uses Port (9643) on loopback, or else a free port.
	Listen string
	Port   int
	// TLS has the certificate for browsers. An address other than loopback needs it, and ReadOnly.
	TLS      tlsid.Files
	ReadOnly bool
	// Announce receives each link. Out receives the result of a drill that no page can show any more.
	Announce func(Link)
	Out      io.Writer
}

// Server is a console.
type Server struct {
	cfg      Config
	listener net.Listener
	guard    *guard
	source   *source
	renderer *renderer
	drills   drills
}

// Listen opens the console's port. It does not contact the cluster, so the console also opens while that is down.
func Listen(cfg Config) (*Server, error) {
	cfg.Kafka.Budget = records.NewBudget()
	s := &Server{cfg: cfg, drills: drills{out: cfg.Out}, source: &source{fleet: cfg.Fleet}}
	s.source.identity = identity{console: rand.Text(), label: cfg.Label, endpoint: cfg.Endpoint}
	s.guard = &guard{announce: cfg.Announce, shared: cfg.ReadOnly, token: rand.Text(), session: rand.Text()}
	s.renderer = &renderer{parseTemplates(s.mayChange()), s.source}
	var err error
	if (cfg.TLS.Cert == "") != (cfg.TLS.Key == "") {
		return nil, errors.New("--listen-tls-cert and --listen-tls-key go together")
	} else if cfg.TLS.Cert != "" {
		s.guard.certificate, err = tlsid.NewReloader(cfg.TLS, func(c tlsid.Certificates) (*tls.Certificate, error) {
			own, err := c.Own, error(nil)
			own.Leaf, err = x509.ParseCertificate(own.Certificate[0])
			return &own, err
		})
		if err != nil {
			return nil, fmt.Errorf("--listen-tls-cert: %w", err)
		}
		warnOfRole(cfg.Out, s.guard.certificate.Current().Leaf)
	}
	if s.listener, err = cfg.listen(); err != nil {
		return nil, err
	}
	s.guard.setAddress(cfg.Listen, s.listener.Addr().(*net.TCPAddr))
	if c := s.guard.certificate; c != nil {
		s.listener = tls.NewListener(s.listener, &tls.Config{MinVersion: tls.VersionTLS12,
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.Current(), nil }})
	}
	return s, nil
}

// warnOfRole warns if the certificate for browsers also opens the cluster's ports.
func warnOfRole(out io.Writer, leaf *x509.Certificate) {
	if subject, err := tlsid.SubjectOf(tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}}); err == nil {
		fmt.Fprintf(out, "warning: --listen-tls-cert is the certificate of %s %s, so its key opens the cluster's ports; "+
			"vtopctl cert issue NAME --server --host HOST makes one that only serves\n", subject.Role, subject.Name)
	}
}

func (c Config) listen() (net.Listener, error) {
	if c.Listen == "" {
		if l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(cmp.Or(c.Port, defaultPort))); err == nil {
			return l, nil
		}
		return net.Listen("tcp", "127.0.0.1:0")
	}
	addr, err := net.ResolveTCPAddr("tcp", input.Clean(c.Listen))
	if err != nil {
		return nil, fmt.Errorf("--listen %q: %w; want HOST:PORT, such as 127.0.0.1:%d", c.Listen, err, defaultPort)
	}
	if !addr.IP.IsLoopback() && (c.TLS.Cert == "" || !c.ReadOnly) {
		return nil, fmt.Errorf("--listen %s is open to the network: add --read-only, --listen-tls-cert and "+
			"--listen-tls-key, or listen on 127.0.0.1", c.Listen)
	}
	return net.Listen("tcp", addr.String())
}

// Serve announces the link, and serves until ctx ends. It then stops a running drill, and waits for its checks.
func (s *Server) Serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer s.source.work.Wait()
	defer cancel()
	defer runtime.KeepAlive(make([]byte, headroomBytes))
	s.source.life = ctx
	server := &http.Server{Handler: s.guard.wrap(s.routes()), ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 256 << 10, ErrorLog: log.New(io.Discard, "", 0),
		BaseContext: func(net.Listener) context.Context { return ctx }}
	s.source.work.Go(func() {
		s.cfg.Fleet.Learn(ctx)
		_ = s.source.askID() // each page asks again
	})
	s.guard.announceFirst()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(s.listener) }()
	select {
	case err := <-failed:
		return errors.Join(err, server.Close())
	case <-ctx.Done():
	}
	if s.drills.current().Running {
		fmt.Fprintln(s.cfg.Out, "stopping the drill, and waiting for the cluster to recover")
	}
	grace, stop := context.WithTimeout(context.Background(), 2*time.Second)
	defer stop()
	if server.Shutdown(grace) != nil {
		return server.Close()
	}
	return nil
}

func (s *Server) mayChange() bool { return !s.cfg.ReadOnly && s.cfg.Fleet.MayChange() }

func (s *Server) routes() http.Handler {
	client := &kafkaClient{s.source, s.cfg.Kafka, s.cfg.Explain, s.cfg.NewDecoder, make(chan struct{}, maxReads)}
	plans := &planner{s.source, client, &s.drills, shell{s.cfg.AdminFlags, s.cfg.KafkaFlags}}
	ch := &changer{s.source, s.renderer, plans, s.mayChange, make(chan struct{}, 1)}
	re, rp, mux := s.renderer, recordPages{client, s.renderer}, http.NewServeMux()
	mux.Handle("GET /{$}", page(re, "overview", "overview", showOverview))
	mux.Handle("GET /node", page(re, "overview", "node", showNode))
	mux.Handle("GET /topics", page(re, "topics", "topics", showTopics))
	mux.Handle("GET /topic", page(re, "topics", "topic", showTopic))
	mux.Handle("GET /settings", page(re, "topics", "settings", showSettings))
	mux.Handle("GET /records", page(re, "topics", "records", rp.search))
	mux.Handle("GET /record", page(re, "topics", "record", rp.record))
	mux.Handle("GET /groups", page(re, "groups", "groups", showGroups))
	mux.Handle("GET /group", page(re, "groups", "group", showGroup))
	mux.Handle("GET /leases", page(re, "leases", "leases", showLeases))
	mux.Handle("GET /range", page(re, "leases", "range", showRange))
	mux.Handle("GET /repairs", page(re, "leases", "repairs", showRepairs))
	mux.Handle("GET /backups", page(re, "backups", "backups", showBackups))
	mux.Handle("GET /imports", page(re, "imports", "imports", showImports))
	mux.Handle("GET /transactions", page(re, "transactions", "transactions", showTransactions))
	mux.Handle("GET /transaction", page(re, "transactions", "transaction", showTransaction))
	mux.Handle("GET /access", page(re, "access", "access", showAccess))
	mux.Handle("GET /users", page(re, "access", "users", showUsers))
	mux.Handle("GET /check", page(re, "access", "check", showCheck))
	mux.Handle("GET /audit", page(re, "access", "audit", rp.audit))
	mux.Handle("GET /drills", page(re, "drills", "drills", s.drills.show))
	mux.HandleFunc("GET /drills/report", s.drillReport)
	mux.HandleFunc("GET /records/stream", rp.streamRecords)
	mux.HandleFunc("GET /records/download", rp.downloadRecords)
	mux.HandleFunc("GET /record/download", rp.downloadRecord)
	mux.HandleFunc("GET /change/{name}", ch.change)
	mux.HandleFunc("POST /change/{name}", ch.change)
	mux.Handle("GET /static/{file}", http.FileServerFS(static))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		re.fail(w, "", adminapi.Errorf(adminapi.CodeNotFound, "page %s not found", r.URL.Path))
	})
	return mux
}
