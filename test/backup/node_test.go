package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/input"
	assembly "github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/kafka"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// node is a cluster of one node in the test's process.
type node struct {
	*cluster.Node
	t   testing.TB
	dir string
}

// With the interval rarely, a node takes only the first point by itself, and never sweeps.
const rarely, often = time.Hour, 200 * time.Millisecond

// startNode starts a node that keeps its points for one interval.
func startNode(t testing.TB, s objstore.Store, interval time.Duration) node {
	return startNodeWith(t, archive.Settings{Store: s, Interval: interval, Keep: interval})
}

func startNodeWith(t testing.TB, settings archive.Settings) node {
	peer, dir := transporttest.FreeAddr(t), t.TempDir()
	started := must(assembly.Start(t.Context(), assembly.Config{Kafka: kafka.DefaultConfig(), Throwaway: true,
		Config: cluster.Config{Name: "n1", DataDir: dir, PeerBind: peer, GossipBind: transporttest.FreeAddr(t),
			Join: []string{peer}, BootstrapExpect: 1, Advertise: fsm.Addresses{Kafka: "127.0.0.1:1"},
			Backup: settings}}, io.Discard))
	n := node{started.Cluster, t, dir}
	t.Cleanup(func() {
		if err := started.Stop(); err != nil {
			t.Error(err)
		}
	})
	harness.Eventually(t, limit, "the node is ready", n.Ready)
	return n
}

// startOnFaultyS3 also returns the server, and a connection to it without faults.
func startOnFaultyS3(t *testing.T, interval time.Duration) (node, *faultys3.Server, store) {
	t.Parallel()
	s3 := faultys3.Start(t)
	return startNode(t, openStore(t, s3.URL, limit), interval), s3, openStore(t, s3.HealthyURL, 0)
}

// create returns the only range of a new topic.
func (n node) create(topic string, settings ...string) vtop.Range {
	return vtop.Range{Topic: must(n.CreateTopic(n.t.Context(), topic, 1, 1, must(input.Settings(settings))))}
}

// write appends one batch for each value, all with the same key.
func (n node) write(r vtop.Range, values ...string) {
	for _, value := range values {
		record := batch.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: []byte(value)}
		n.append(r, batch.Spec{Records: []batch.Record{record}})
	}
}

func (n node) append(r vtop.Range, spec batch.Spec) {
	harness.Eventually(n.t, limit, "a write", func() error { return n.tryAppend(r, spec) })
}

func (n node) tryAppend(r vtop.Range, spec batch.Spec) error {
	done := make(chan error, 1)
	n.Engine().Append(n.t.Context(), r, vtop.AnyEpoch, batch.Build(spec), -1,
		func(res vtop.AppendResult) { done <- res.Err })
	return <-done
}

func (n node) await(what string, done func(fsm.Backups) bool) (b fsm.Backups) {
	n.t.Helper()
	harness.Eventually(n.t, limit, what, func() error {
		if b = n.State().Backups(); !done(b) {
			return fmt.Errorf("the backups are %+v", b)
		}
		return nil
	})
	return b
}

func (n node) awaitRange(r vtop.Range, what string, done func(*fsm.Range) bool) {
	n.t.Helper()
	n.await(what, func(fsm.Backups) bool {
		rg, _ := n.State().Range(r)
		return done(rg)
	})
}

// request asks for a point. result waits for the attempt, and returns its failure.
func (n node) request() (result func() string) {
	asked := must(n.Propose(n.t.Context(), &fsm.RequestPoint{})).Index
	return func() string {
		return n.await("an attempt", func(b fsm.Backups) bool { return b.Last.Index > asked || b.Failed >= asked }).Failure
	}
}

func (n node) backUp() {
	n.t.Helper()
	if failure := n.request()(); failure != "" {
		n.t.Fatal(failure)
	}
}

// hold delays the requests that match a pattern until release is called. arrived waits for the first of them.
func hold(t testing.TB, s3 *faultys3.Server, pattern string) (arrived, release func()) {
	var seen atomic.Bool
	released, release := context.WithCancel(t.Context())
	s3.Inject(faultys3.On(pattern, func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		body, err := io.ReadAll(r.Body)
		seen.Store(true)
		if <-released.Done(); err == nil {
			r.Body = io.NopCloser(bytes.NewReader(body))
			s3.ServeHTTP(w, r)
		}
	}))
	return func() {
		harness.Eventually(t, limit, "a request "+pattern, func() error { return unless(seen.Load(), "none came") })
	}, release
}

func unless(ok bool, failure string) error {
	if ok {
		return nil
	}
	return errors.New(failure)
}
