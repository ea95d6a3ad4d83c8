package vtoptest_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// The names of this package are permanent, so a new one must be added here too. None may lead to another package of
// vtop.
func TestPackage_HasOnlyTheseNames(t *testing.T) {
	const want = `type Cluster struct {
func Start(t testing.TB, cfg Config) *Cluster
func (c *Cluster) AdminAddrs() (addrs []string)
func (c *Cluster) Brokers() (addrs []string)
func (c *Cluster) CreateTopic(t testing.TB, name string, ranges int, settings ...string)
func (c *Cluster) CreateUser(t testing.TB, name, password string)
func (c *Cluster) Leader(t testing.TB, topic string, index int32) (leader *Node)
func (c *Cluster) MoveLease(t testing.TB, topic string, index int32) *Node
func (c *Cluster) Nodes() []*Node
type Config struct {
	Nodes int
	RequireLogin bool
	Log io.Writer
type Node struct {
func (n *Node) Kill()
func (n *Node) Name() string
func (n *Node) Pause()
func (n *Node) Restart(t testing.TB)
func (n *Node) Resume()`
	out, err := exec.Command("go", "doc", "-all", ".").Output()
	must(t, err)
	_, declarations, _ := strings.Cut(string(out), "docs/applications.md") // the end of the package comment
	names := regexp.MustCompile(`(?m)^(type|func|var|const|\t[A-Za-z*]).*`).FindAllString(declarations, -1)
	if got := strings.Join(names, "\n"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
