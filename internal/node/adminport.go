package node

import (
	"fmt"
	"net/http"
	"net/http/pprof"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/vtop-log/vtop/cluster/inspect"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// openAdmin creates the admin API, and opens its port.
func (n *Node) openAdmin() error {
	c := &n.cfg
	n.operators = inspect.New(c.TLS, c.Audit, n.log)
	if c.TLS != nil {
		n.operators.AddCertificate("peer and admin ports", c.TLS)
		n.registry.MustRegister(inspect.CertificateMetrics(c.TLS)...)
	}
	n.operators.ReportVolatile(warnIfVolatile(n.log, *c))
	n.operators.ReportPasswords(c.passwords(n.listeners))
	c.warnIfNoBackupKey(n.log, n.listeners)
	n.operators.WatchKafkaPort(n.kafkaPortsOpen)
	if c.Drills != nil {
		n.operators.AllowDrills(c.Drills)
		n.log.Warn("drills may kill, pause, restart, wipe, slow down and cut off this process (--allow-drills)",
			"returns_by", c.Drills.ReturnsBy())
	}
	hosts := []string{c.AdminAddr, c.Advertise.Admin, c.PeerBind, c.Advertise.Peer, c.GossipBind, c.Advertise.Gossip}
	for _, l := range n.listeners {
		if hosts = append(hosts, l.KafkaAddr, l.Advertise.Kafka); l.Kafka.TLS != nil {
			n.operators.AddCertificate(l.name(), l.Kafka.TLS)
		}
	}
	n.Admin = n.operators.Handler(hosts, promhttp.HandlerFor(n.registry, promhttp.HandlerOpts{}), profiles())
	n.Admin.NameRanges(n.names.name)
	if c.AdminAddr == "" {
		return nil
	}
	if err := tlsid.CheckPlaintext("admin", c.AdminAddr, c.TLS, c.AllowPlaintext); err != nil {
		return fmt.Errorf("%w: %w", ErrUsage, err)
	}
	port, err := n.listen(c.AdminAddr)
	if err != nil {
		return fmt.Errorf("admin port: %w", err)
	}
	n.adminPort = adminapi.Serve(port, c.TLS, n.Admin, n.log.Named("admin"))
	if c.OpenFiles > 0 {
		n.adminPort.LimitConnections(max(c.OpenFiles/2, 16)) // a sixteenth of the limit on open files: see vtopd's fitFiles
	}
	return nil
}

// profiles serves Go's profiles under /debug/pprof/.
func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

// registerFsyncLatency registers the histogram of fsync latency.
func registerFsyncLatency(reg prometheus.Registerer) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name:    "vtop_fsync_seconds",
		Help:    "Duration of each sync of records on this node, in a segment file or in the write journal.",
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
	})
	reg.MustRegister(h)
	return h
}
