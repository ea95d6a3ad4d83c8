package harness

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/transport/tlsid"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// Options configure the cluster of a test.
type Options struct {
	// Nodes is the number of nodes that bootstrap the cluster.
	Nodes int
	// Flags are passed to every vtopd.
	Flags []string
	// NodeFlags returns additional flags for node i.
	NodeFlags func(i int) []string
	// Dir returns the data directory of node i. The default is a temporary directory.
	Dir func(i int) string
	// Wrap returns a command to run vtopd under, such as strace or ip netns exec.
	Wrap func(n *Node) []string
	// Host returns the address that node i listens on. The default is loopback.
	Host func(i int) string
	// Env is added to the environment.
	Env []string
	// Balance enables automatic balancing of replicas. It is paused by default, because most tests place replicas
	// themselves.
	Balance bool
	// BootstrapWait keeps the default of --bootstrap-wait. Otherwise empty nodes don't wait.
	BootstrapWait bool
	// TLS creates certificates with vtopctl cert, and uses them on the peer and admin ports.
	TLS bool
	// Bin is the first value of every Node.Bin.
	Bin string
}

// operator is the name of the certificate that tests use on the admin port.
const operator = "operator"

// Cluster is a set of vtopd processes, which are killed when the test ends. If the test failed or VTOP_KEEP is set,
// their directories and logs are kept, and the path is logged.
type Cluster struct {
	T     testing.TB
	Nodes []*Node
	opt   Options
	base  string
	certs string // directory of the certificates; empty without TLS
	http  *http.Client
	// login has the options with which the cluster's own checks reach the Kafka port.
	login []kgo.Opt
	// unwell is the reason that EndsUnwell was given.
	unwell string
}

// binaries builds the programs once per test binary, unless VTOP_BIN names a directory that contains them.
var binaries = sync.OnceValues(func() (string, error) {
	if dir := os.Getenv("VTOP_BIN"); dir != "" {
		return dir, nil
	}
	dir, err := os.MkdirTemp("", "vtop-bin-")
	if err != nil {
		return "", err
	}
	for _, name := range []string{"vtopd", "vtopctl"} {
		build := exec.Command("go", "build", "-o", filepath.Join(dir, name), "github.com/vtop-log/vtop/cmd/"+name)
		build.Env = append(os.Environ(), "CGO_ENABLED=0") // like make build
		if out, err := build.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build %s: %w\n%s", name, err, out)
		}
	}
	return dir, nil
})

// Binary returns the path of vtopd or vtopctl.
func Binary(t testing.TB, name string) string {
	t.Helper()
	dir, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, name)
}

// New creates a cluster without starting it.
func New(t testing.TB, opt Options) *Cluster {
	t.Helper()
	base, err := os.MkdirTemp("", fmt.Sprintf("vtop-test-%d-", os.Getpid()))
	if err != nil {
		t.Fatal(err)
	}
	if opt.Dir == nil {
		opt.Dir = func(i int) string { return filepath.Join(base, "n"+strconv.Itoa(i+1)) }
	}
	if opt.Host == nil {
		opt.Host = func(int) string { return "127.0.0.1" }
	}
	c := &Cluster{T: t, opt: opt, base: base, http: &http.Client{Timeout: 5 * time.Second}}
	t.Cleanup(c.cleanup)
	t.Cleanup(c.endWell) // runs first
	if opt.TLS {
		c.makeCerts()
	}
	for range opt.Nodes {
		c.AddNode()
	}
	return c
}

// Start creates a cluster, starts it, and waits until every node is ready.
func Start(t testing.TB, opt Options) *Cluster {
	t.Helper()
	c := New(t, opt)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	if !opt.Balance {
		if _, stderr, code := c.Nodes[0].Ctl("balance", "pause", "--why", "the test places replicas"); code != 0 {
			t.Fatalf("vtopctl balance pause ended with %d: %s", code, stderr)
		}
	}
	return c
}

// AddNode adds a node without starting it.
func (c *Cluster) AddNode() *Node {
	i := len(c.Nodes)
	host := c.opt.Host(i)
	n := &Node{
		Name: "n" + strconv.Itoa(i+1), Index: i, Dir: c.opt.Dir(i), Bin: c.opt.Bin, cluster: c,
		Kafka: addrOn(c.T, host), Peer: addrOn(c.T, host), Gossip: addrOn(c.T, host), Admin: addrOn(c.T, host),
		logPath: filepath.Join(c.base, "n"+strconv.Itoa(i+1)+".log"),
	}
	if c.certs != "" {
		c.issue(n.Name, "--host", host)
	}
	c.Nodes = append(c.Nodes, n)
	return n
}

// makeCerts creates a CA and the operator's certificate. Each node gets its certificate when it is added.
func (c *Cluster) makeCerts() {
	c.T.Helper()
	c.certs = filepath.Join(c.base, "certs")
	c.cert("init", "--dir", c.certs)
	c.issue(operator, "--operator")
	base := filepath.Join(c.certs, operator)
	id, err := tlsid.Load(tlsid.Files{Cert: base + ".crt", Key: base + ".key", CA: filepath.Join(c.certs, "ca.crt")})
	if err != nil {
		c.T.Fatal(err)
	}
	c.http.Transport = &http.Transport{TLSClientConfig: id.ClientConfig("", "http/1.1")}
}

func (c *Cluster) issue(name string, args ...string) {
	c.T.Helper()
	c.cert(append([]string{"issue", name, "--dir", c.certs}, args...)...)
}

func (c *Cluster) cert(args ...string) {
	c.T.Helper()
	if out, err := exec.Command(Binary(c.T, "vtopctl"), append([]string{"cert"}, args...)...).
		CombinedOutput(); err != nil {
		c.T.Fatalf("vtopctl cert %s: %v: %s", strings.Join(args, " "), err, out)
	}
}

// CertDir returns the certificate directory of a cluster with TLS.
func (c *Cluster) CertDir() string { return c.certs }

// LogInWith sets the options with which AwaitWell and ReadCompacted reach a Kafka port that needs a login.
func (c *Cluster) LogInWith(options ...kgo.Opt) { c.login = options }

// connect returns a Kafka client for the cluster's own checks.
func (c *Cluster) connect(seeds []string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(ClientOptions(seeds), c.login, options)...)
}

// Move assigns new addresses to the node. They take effect at its next start.
func (n *Node) Move() {
	t, host := n.cluster.T, n.cluster.opt.Host(n.Index)
	n.Kafka, n.Peer, n.Gossip, n.Admin = addrOn(t, host), addrOn(t, host), addrOn(t, host), addrOn(t, host)
}

func (c *Cluster) founders() string {
	var peers []string
	for i := range c.opt.Nodes {
		peers = append(peers, c.Nodes[i].Peer)
	}
	return strings.Join(peers, ",")
}

// Bootstrap returns the Kafka addresses of all nodes.
func (c *Cluster) Bootstrap() []string {
	var out []string
	for _, n := range c.Nodes {
		out = append(out, n.Kafka)
	}
	return out
}

// Node finds a node by name.
func (c *Cluster) Node(name string) *Node {
	for _, n := range c.Nodes {
		if n.Name == name {
			return n
		}
	}
	c.T.Fatalf("no node %q", name)
	return nil
}

// Running returns the nodes whose process is running and not paused.
func (c *Cluster) Running() []*Node {
	var out []*Node
	for _, n := range c.Nodes {
		if n.Runs() && !n.paused.Load() {
			out = append(out, n)
		}
	}
	return out
}

// WaitReady waits until every running node is ready.
func (c *Cluster) WaitReady() {
	c.T.Helper()
	for _, n := range c.Running() {
		n.WaitReady()
	}
}

// Eventually polls until check returns nil, and fails the test with its last error after limit, or two minutes if that
// is more.
func (c *Cluster) Eventually(limit time.Duration, what string, check func() error) {
	c.T.Helper()
	Eventually(c.T, limit, what, check)
}

// Eventually polls until check returns nil, and fails the test with its last error after limit, or two minutes if that
// is more.
func Eventually(t testing.TB, limit time.Duration, what string, check func() error) {
	t.Helper()
	limit = atLeastMinTimeout(limit)
	if err := Within(limit, check); err != nil {
		t.Fatalf("%s: timed out after %s: %v", what, limit, err)
	}
}

func (c *Cluster) cleanup() {
	for _, n := range c.Nodes {
		n.killQuietly()
	}
	if c.T.Failed() || os.Getenv("VTOP_KEEP") != "" {
		c.T.Logf("directories and logs of the cluster are kept under %s", c.base)
		for _, n := range c.Nodes {
			c.T.Logf("--- last lines of %s\n%s", n.logPath, n.LogTail(30))
		}
		return
	}
	if err := os.RemoveAll(c.base); err != nil {
		c.T.Logf("remove %s: %v", c.base, err)
	}
}

// addrOn returns a free address on a host, which may be in another network namespace.
func addrOn(t testing.TB, host string) string {
	return net.JoinHostPort(host, transporttest.FreePort(t))
}
