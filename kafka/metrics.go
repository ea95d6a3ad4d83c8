package kafka

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/service/queues"
)

// serverMetrics holds the Prometheus collectors. Their labels are bounded: supported APIs and Kafka error codes.
// The per-topic metrics are in metrics_topics.go.
type serverMetrics struct {
	requests       *prometheus.CounterVec   // by api
	latency        *prometheus.HistogramVec // by api
	errors         *prometheus.CounterVec   // by api and code
	bytesIn        prometheus.Counter
	bytesOut       prometheus.Counter
	conns          prometheus.Gauge
	refusedConns   prometheus.Counter
	badFrames      prometheus.Counter
	badHandshakes  prometheus.Counter
	logins         *prometheus.CounterVec // by mechanism, transport and result
	closedSessions *prometheus.CounterVec // by reason
	// droppedResponses and evictedConns count the recalls of memory from slow clients.
	droppedResponses, evictedConns prometheus.Counter
	// throttled counts the responses with a throttle time, and throttleSeconds sums those times.
	throttledVec, throttleVec  *prometheus.CounterVec // by request
	throttled, throttleSeconds [quotaKinds]prometheus.Counter

	// byAPI caches the series of requests and latency, to avoid a label lookup for each request.
	byAPI map[kmsg.Key]apiMetrics
}

type apiMetrics struct {
	name     string
	requests prometheus.Counter
	latency  prometheus.Observer
}

// newMetrics creates the collectors, and registers them unless reg is nil.
func newMetrics(reg prometheus.Registerer) *serverMetrics {
	auto := promauto.With(reg)
	name := func(s string) string { return "vtop_kafka_" + s }
	m := &serverMetrics{
		requests: auto.NewCounterVec(prometheus.CounterOpts{Name: name("requests_total"),
			Help: "Requests completed, by API."}, []string{"api"}),
		latency: auto.NewHistogramVec(prometheus.HistogramOpts{Name: name("request_seconds"),
			Help:    "Time from the last byte of a request to its response, by API. Fetch includes the wait for records.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2.5, 13)}, []string{"api"}),
		errors: auto.NewCounterVec(prometheus.CounterOpts{Name: name("errors_total"),
			Help: "Errors returned to clients, by API and Kafka error code."}, []string{"api", "code"}),
		bytesIn: auto.NewCounter(prometheus.CounterOpts{Name: name("received_bytes_total"),
			Help: "Bytes received in requests."}),
		bytesOut: auto.NewCounter(prometheus.CounterOpts{Name: name("sent_bytes_total"),
			Help: "Bytes sent in responses."}),
		conns: auto.NewGauge(prometheus.GaugeOpts{Name: name("connections"), Help: "Open client connections."}),
		refusedConns: auto.NewCounter(prometheus.CounterOpts{Name: name("refused_connections_total"),
			Help: "Connections rejected because a connection limit was reached."}),
		droppedResponses: auto.NewCounter(prometheus.CounterOpts{Name: name("reread_responses_total"),
			Help: "Fetch responses of slow clients that were dropped from memory, to be read from the log again."}),
		evictedConns: auto.NewCounter(prometheus.CounterOpts{Name: name("evicted_connections_total"),
			Help: "Connections of slow clients that were closed because other clients needed their memory."}),
		badFrames: auto.NewCounter(prometheus.CounterOpts{Name: name("bad_requests_total"),
			Help: "Connections closed because of a malformed or unsupported request."}),
		badHandshakes: auto.NewCounter(prometheus.CounterOpts{Name: name("tls_handshake_failures_total"),
			Help: "Connections that did not complete the TLS handshake."}),
		logins: auto.NewCounterVec(prometheus.CounterOpts{Name: name("logins_total"),
			Help: "Logins and re-authentications, by result: ok, failed, throttled or unavailable."},
			[]string{"mechanism", "transport", "result"}),
		closedSessions: auto.NewCounterVec(prometheus.CounterOpts{Name: name("closed_sessions_total"),
			Help: "Connections closed without a valid login, by reason: expired, revoked, login_timeout or displaced."},
			[]string{"reason"}),
		throttledVec: auto.NewCounterVec(prometheus.CounterOpts{Name: name("throttled_total"),
			Help: "Requests that exceeded the quota of their client id, by request type."}, []string{"request"}),
		throttleVec: auto.NewCounterVec(prometheus.CounterOpts{Name: name("throttle_seconds_total"),
			Help: "Total throttle time imposed on clients, by request type."}, []string{"request"}),
		byAPI: map[kmsg.Key]apiMetrics{},
	}
	for k, kind := range quotaNames {
		m.throttled[k], m.throttleSeconds[k] = m.throttledVec.WithLabelValues(kind), m.throttleVec.WithLabelValues(kind)
	}
	for _, a := range apiTable {
		m.byAPI[a.key] = apiMetrics{a.name, m.requests.WithLabelValues(a.name), m.latency.WithLabelValues(a.name)}
	}
	return m
}

// registerGauges registers the metrics that read the server's state.
func (s *Server) registerGauges(reg prometheus.Registerer) {
	reg.MustRegister(s.topics)
	gauge := func(name, help string, value func() float64) {
		promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{Name: "vtop_kafka_" + name, Help: help}, value)
	}
	limit := func(name, help string, n int64) { gauge(name, help, func() float64 { return float64(n) }) }
	for _, of := range []struct {
		name, what string
		b          *budget
	}{{"request", "requests", s.requests}, {"response", "fetched records", s.responses},
		{"work", "processing requests with many elements", s.work}} {
		gauge(of.name+"_inflight_bytes", "Bytes currently reserved for "+of.what+".",
			func() float64 { return float64(of.b.used.Load()) })
		limit(of.name+"_inflight_limit_bytes", "Memory limit for "+of.what+". At the limit, clients wait.", of.b.size)
	}
	gauge("share_sessions", "Open sessions of share consumers.", func() float64 { return float64(s.shares.Sessions()) })
	limit("share_sessions_limit", "Maximum number of sessions of share consumers.", queues.MaxSessions)
	promauto.With(reg).NewCounterFunc(prometheus.CounterOpts{Name: "vtop_kafka_share_given_up_records_total",
		Help: "Records that share groups have given up without a dead letter."},
		func() float64 { return float64(s.shares.GivenUp()) })
	promauto.With(reg).NewCounterFunc(prometheus.CounterOpts{Name: "vtop_kafka_share_dead_letters_total",
		Help: "Dead letters that share groups have written."}, func() float64 { return float64(s.shares.Letters()) })
	if all := s.cfg.certificates(); len(all) > 0 {
		gauge("tls_certificate_expiry_seconds", "Earliest expiry time of a Kafka port's certificate, in Unix seconds.",
			func() float64 {
				first := slices.MinFunc(all, func(a, b *TLS) int { return a.NotAfter().Compare(b.NotAfter()) })
				return float64(first.NotAfter().Unix())
			})
		gauge("tls_reload_failing", "1 if the certificate files cannot be loaded and the previous ones are still in use.",
			reloadFailing(all))
	}
	if all := s.cfg.tokens(); len(all) > 0 {
		gauge("oauth_keys_reload_failing", "1 if the keys of the identity provider cannot be loaded.", reloadFailing(all))
	}
	limit("connections_limit", "Maximum number of client connections.", int64(s.cfg.MaxConnections))
	limit("connections_per_address_limit", "Maximum per IP address; 0 is no limit.", int64(s.cfg.MaxConnectionsPerIP))
	limit("produce_request_limit_bytes", "Maximum size of a Produce request.", int64(s.cfg.MaxProduceFrame))
	limit("request_limit_bytes", "Maximum size of a request other than Produce.", int64(s.cfg.MaxFrame))
	limit("produce_quota_bytes", "Default produce quota of a client id on this node, in bytes per second; "+
		"0 is no limit.", s.cfg.ProduceQuota)
	limit("fetch_quota_bytes", "Default fetch quota of a client id on this node, in bytes per second; "+
		"0 is no limit.", s.cfg.FetchQuota)
}

// reloadFailing returns a gauge that is 1 while any of the sources cannot be loaded.
func reloadFailing[S interface{ ReloadErr() error }](sources []S) func() float64 {
	return func() float64 {
		if slices.ContainsFunc(sources, func(s S) bool { return s.ReloadErr() != nil }) {
			return 1
		}
		return 0
	}
}

func (m *serverMetrics) answered(f *frame) {
	a := m.byAPI[f.api.key]
	a.requests.Inc()
	a.latency.Observe(time.Since(f.at).Seconds())
}

func (m *serverMetrics) failed(key kmsg.Key, code int16) {
	m.errors.WithLabelValues(m.byAPI[key].name, strconv.Itoa(int(code))).Inc()
}

// ProduceLatency returns the histogram of the duration of Produce requests.
func (s *Server) ProduceLatency() prometheus.Collector {
	return s.metrics.byAPI[kmsg.Produce].latency.(prometheus.Histogram)
}
