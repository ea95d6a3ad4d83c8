package fleet

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// node is an admin port that counts the changes that it gets. TestShell_Profiles has the same with real nodes.
type node struct {
	*httptest.Server
	addr    string
	cluster atomic.Value
	changes atomic.Int32
}

func startNode(t *testing.T, cluster string, advertised ...string) *node {
	n := new(node)
	n.cluster.Store(cluster)
	n.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		nodes := []adminapi.Node{}
		switch {
		case r.Method != http.MethodGet:
			n.changes.Add(1)
			_ = json.NewEncoder(w).Encode(adminapi.None{})
		case r.URL.Path == adminapi.GetBackups.Path:
			_ = json.NewEncoder(w).Encode(adminapi.Backups{ClusterID: n.cluster.Load().(string)})
		default:
			for _, addr := range advertised {
				nodes = append(nodes, adminapi.Node{AdminAddr: addr})
			}
			_ = json.NewEncoder(w).Encode(nodes)
		}
	}))
	t.Cleanup(n.Close)
	n.addr = n.Listener.Addr().String()
	return n
}

func nobody(t *testing.T) string {
	addr, free, err := transporttest.Refuse()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(free)
	return addr
}

func change(t *testing.T, f *Fleet) error {
	_, err := Ask(t.Context(), f, AskTime, adminapi.DeleteTopic, adminapi.TopicRequest{Topic: "t"})
	return err
}

// Through a tunnel, the addresses that the nodes advertise can belong to a cluster on this machine.
func TestLearn_CallsNoNodeOfAnotherCluster(t *testing.T) {
	local, sibling := startNode(t, "local"), startNode(t, "remote")
	tunnel := startNode(t, "remote", local.addr, sibling.addr)
	f := New([]string{tunnel.addr}, nil)
	f.Learn(t.Context())
	tunnel.Close()
	if err := change(t, f); err != nil || local.changes.Load() != 0 || sibling.changes.Load() != 1 {
		t.Errorf("%v; the other cluster got %d changes, and the right one %d", err, local.changes.Load(),
			sibling.changes.Load())
	}
}

func TestPinned_NoticesAnotherClusterAtItsEndpoint(t *testing.T) {
	n := startNode(t, "a")
	f := Pinned("a", []string{n.addr}, nil, nil)
	if err := change(t, f); err != nil {
		t.Fatal(err)
	}
	n.cluster.Store("b")
	n.CloseClientConnections()
	f.Client(n.addr).Close()
	_, direct := adminapi.DeleteTopic.Call(t.Context(), f.Ready(t.Context()), adminapi.TopicRequest{Topic: "t"})
	for _, err := range []error{change(t, f), direct} {
		if other, ok := errors.AsType[*OtherClusterError](err); !ok || other.Got != "b" || n.changes.Load() != 1 {
			t.Errorf("got %v after %d changes, want a refusal after 1", err, n.changes.Load())
		}
	}
}

func TestPinned_ReportsTheEndpointIfNoSpareFits(t *testing.T) {
	down, other := nobody(t), startNode(t, "b")
	err := change(t, Pinned("a", []string{down}, []string{other.addr}, nil))
	if !HasCode(err, adminapi.CodeUnreachable) || errors.As(err, new(*OtherClusterError)) || other.changes.Load() != 0 {
		t.Errorf("got %v, and the other cluster got %d changes", err, other.changes.Load())
	}
}

func TestKnown_OthersAreOfTheSameCluster(t *testing.T) {
	down, other, same := nobody(t), startNode(t, "b"), startNode(t, "a")
	if f := (Known{ClusterID: "a", Nodes: []string{down, other.addr}}).Others(t.Context(), []string{down}, nil); f != nil {
		t.Errorf("got %s, which is in another cluster", f.Endpoint())
	}
	f := Known{ClusterID: "a", Nodes: []string{down, other.addr, same.addr}}.Others(t.Context(), []string{down}, nil)
	if f == nil || f.Endpoint() != same.addr {
		t.Errorf("got %+v, want %s", f, same.addr)
	}
	if !Silent(t.Context(), down, nil) || Silent(t.Context(), other.addr, nil) {
		t.Error("only the port without a server is silent")
	}
}

func TestRemember_KeepsDevOnlyForItsClusterAndFewFiles(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", "")
	Remember("e", Known{ClusterID: "a", Nodes: []string{"1"}, Dev: true})
	Remember("e", Known{ClusterID: "a", Nodes: []string{"1", "2"}})
	if k := Recall("e"); !k.Dev || len(k.Nodes) != 2 {
		t.Errorf("got %+v, want both nodes of dev", k)
	}
	Remember("e", Known{ClusterID: "b", Nodes: []string{"1"}})
	if k := Recall("e"); k.Dev || k.ClusterID != "b" {
		t.Errorf("got %+v, want cluster b, which is not dev's", k)
	}
	for i := range maxKnown + 3 {
		Remember(strconv.Itoa(i), Known{ClusterID: "c", Nodes: []string{"1"}})
	}
	if files, err := os.ReadDir(filepath.Dir(knownFile("e"))); len(files) != maxKnown {
		t.Errorf("%d files (%v), want %d", len(files), err, maxKnown)
	}
}
