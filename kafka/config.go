package kafka

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/fsm"
)

// Config configures a Server. Start from DefaultConfig.
type Config struct {
	// MaxProduceFrame is the maximum size of a Produce request in bytes, and MaxFrame that of any other request. A
	// larger request closes the connection before anything is allocated.
	MaxProduceFrame, MaxFrame int
	// RequestBytes limits the request bytes held by all connections together. At the limit the server stops reading,
	// which applies backpressure to clients (I13). A second budget of the same size, the work budget, covers the
	// memory needed to process requests with many array elements, and large responses other than Fetch. Slow clients
	// may hold half of each budget while others wait; further ones are disconnected.
	RequestBytes int64
	// ResponseBytes limits the fetched bytes that clients have not read yet. At the limit, the server drops
	// them, and reads them again when their clients continue.
	ResponseBytes int64
	// FetchBytes limits the record bytes in one Fetch response, regardless of the client's limits. A larger first
	// batch is returned on its own.
	FetchBytes int
	// MaxInFlight limits the pending requests of one connection. At the limit, the server stops reading from it.
	MaxInFlight int
	// MaxConnections and MaxConnectionsPerIP limit the open connections; a further one is closed, unless it can
	// replace one without a login or a request. MaxConnectionsPerIP may be 0 for no limit.
	MaxConnections, MaxConnectionsPerIP int
	// ProduceQuota and FetchQuota are the bytes per second that each client id may produce to and fetch from this
	// node. A quota in the metadata overrides them. 0 means no limit.
	ProduceQuota, FetchQuota int64
	// IdleTimeout closes a connection that sends nothing and has no pending request.
	IdleTimeout time.Duration
	// FrameTimeout is the time allowed for each megabyte of a request, once its first bytes have arrived.
	FrameTimeout time.Duration
	// WriteTimeout is the time allowed to write a response. One second is added for each 32 KiB.
	WriteTimeout time.Duration
	// LeaderWait is how long Produce, Fetch and ListOffsets wait for this node's promotion, and how long Metadata waits
	// for a range that just lost its leader. A login waits as long for this node to become ready. Waiting saves clients
	// a backoff during a failover.
	LeaderWait time.Duration
	// AdminTimeout is the timeout for metadata changes whose request has none, and for automatic topic creation.
	AdminTimeout time.Duration
	// MaxTimeout caps the timeouts that clients ask for.
	MaxTimeout time.Duration
	// MaxTransactionTimeout is the longest transaction.timeout.ms that a producer may have. 0 selects 1 hour.
	MaxTransactionTimeout time.Duration

	// TLS enables TLS on the first listener. nil means plaintext.
	TLS *TLS
	// Logins says how its clients prove who they are. Timeout and FailureRate apply to all listeners.
	Logins Logins
	// MoreListeners are the listeners after the first: see ServeListener.
	MoreListeners []Listener
	// SuperUsers are the principals that may do everything, whatever the ACLs say.
	SuperUsers []string
	// Audit receives changes and refusals. With nil, they are only logged.
	Audit *audit.Trail

	// AutoCreate lets Metadata create the topics it is asked for.
	AutoCreate bool
	// DefaultRanges and DefaultReplicas apply when a client creates a topic without specifying them.
	DefaultRanges   int32
	DefaultReplicas int16

	// MetricsMaxTopics is the number of topics that get their own metric series. 0 turns per-topic metrics off.
	MetricsMaxTopics int
}

// DefaultConfig returns the shipped defaults.
func DefaultConfig() Config {
	return Config{
		MaxProduceFrame:       100 << 20,
		MaxFrame:              4 << 20,
		RequestBytes:          128 << 20,
		ResponseBytes:         64 << 20,
		FetchBytes:            8 << 20,
		MaxInFlight:           64,
		MaxConnections:        4096,
		MaxConnectionsPerIP:   0,
		IdleTimeout:           10 * time.Minute,
		FrameTimeout:          30 * time.Second,
		WriteTimeout:          30 * time.Second,
		LeaderWait:            time.Second,
		AdminTimeout:          15 * time.Second,
		MaxTimeout:            5 * time.Minute,
		MaxTransactionTimeout: defaultMaxTransactionTimeout,
		Logins:                Logins{Timeout: 10 * time.Second, FailureRate: auth.DefaultFailureRate},
		AutoCreate:            true,
		DefaultRanges:         1,
		DefaultReplicas:       3,
		MetricsMaxTopics:      1000,
	}
}

// Validate rejects values that are out of range or inconsistent.
func (c Config) Validate() error {
	switch {
	case c.MaxFrame < 1<<10 || c.MaxFrame > 64<<20:
		return fmt.Errorf("kafka: MaxFrame %d: must be 1 KiB to 64 MiB", c.MaxFrame)
	case c.MaxProduceFrame < c.MaxFrame || c.MaxProduceFrame > 1<<30:
		return fmt.Errorf("kafka: MaxProduceFrame %d: must be between MaxFrame (%d) and 1 GiB", c.MaxProduceFrame, c.MaxFrame)
	case c.RequestBytes < int64(c.MaxProduceFrame):
		return fmt.Errorf("kafka: RequestBytes %d: must be at least MaxProduceFrame (%d), or the largest request never fits",
			c.RequestBytes, c.MaxProduceFrame)
	case c.FetchBytes < 1<<10 || c.ResponseBytes < int64(c.FetchBytes):
		return fmt.Errorf("kafka: FetchBytes %d: must be between 1 KiB and ResponseBytes (%d)",
			c.FetchBytes, c.ResponseBytes)
	case c.MaxInFlight < 1 || c.MaxConnections < 1 || c.MaxConnectionsPerIP < 0:
		return fmt.Errorf("kafka: MaxInFlight %d and MaxConnections %d must be at least 1, MaxConnectionsPerIP %d at least 0",
			c.MaxInFlight, c.MaxConnections, c.MaxConnectionsPerIP)
	case c.ProduceQuota < 0 || c.FetchQuota < 0 || c.ProduceQuota > fsm.MaxQuota || c.FetchQuota > fsm.MaxQuota:
		return fmt.Errorf("kafka: ProduceQuota %d, FetchQuota %d: must be 0 (no limit) to %d bytes per second",
			c.ProduceQuota, c.FetchQuota, int64(fsm.MaxQuota))
	case c.IdleTimeout <= 0 || c.FrameTimeout <= 0 || c.WriteTimeout <= 0 || c.AdminTimeout <= 0 || c.MaxTimeout <= 0 ||
		c.LeaderWait < 0 || c.MaxTransactionTimeout < 0:
		return fmt.Errorf("kafka: timeouts must be above zero")
	case c.MetricsMaxTopics < 0:
		return fmt.Errorf("kafka: MetricsMaxTopics %d: must be 0 or more", c.MetricsMaxTopics)
	case c.DefaultRanges < 1 || c.DefaultReplicas < 1:
		return fmt.Errorf("kafka: DefaultRanges %d, DefaultReplicas %d: must be positive", c.DefaultRanges, c.DefaultReplicas)
	}
	for _, l := range c.listeners() {
		if err := l.Logins.validate(); err != nil {
			return err
		}
	}
	return nil
}
