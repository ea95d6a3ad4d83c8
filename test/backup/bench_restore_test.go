//go:build cluster

package backup

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// restoreInto restores the source's only topic, and returns when all its ranges have a leader.
func (b *bench) restoreInto(c *harness.Cluster, url string) {
	admin := adminapi.NewClient(c.Nodes[0].Admin, nil)
	must(adminapi.BeginRestore.Call(b.Context(), admin, adminapi.RestoreRequest{From: url, Topics: []string{"bulk1"},
		Replicas: len(c.Nodes)}))
	for range wait.Ticks(b.Context(), 20*time.Millisecond) {
		if now := must(adminapi.GetRestore.Call(b.Context(), admin, adminapi.None{})); now.Failure != "" {
			b.Fatal(now.Failure)
		} else if now.State == adminapi.RestoreDone {
			return
		}
	}
}

// download writes and syncs copies of objects at the same time, with the client library alone.
func (b *bench) download(keys []string, copies int, dir string) {
	parallel.For(copies*len(keys), copies*len(keys), func(i int) {
		body, _, _, err := b.plain.GetObject(b.Context(), "backups", "vtop/tests/"+keys[i/copies], minio.GetObjectOptions{})
		must(0, err)
		defer body.Close()
		f := must(os.Create(filepath.Join(dir, fmt.Sprint(i))))
		defer f.Close()
		must(io.CopyBuffer(struct{ io.Writer }{f}, body, make([]byte, 1<<20)))
		must(0, f.Sync())
	})
}

// BenchmarkRestore compares a restore into three nodes with three plain downloads of the same objects, in a changing
// order. It reports medians.
func BenchmarkRestore(b *testing.B) {
	source := startBench(b)
	source.fill(true)
	source.backUp()
	destroy(source.c)
	c, f := harness.Start(b, harness.Options{Nodes: 3, Flags: storeFlags(b, "")}), figures{}
	keys := openStore(b, source.url, 0).keys("/segments/")
	for turn := range benchTurns {
		dir := b.TempDir()
		works := []func(){func() { source.restoreInto(c, source.url) }, func() { source.download(keys, len(c.Nodes), dir) }}
		took := make([]float64, len(works))
		for i := range works {
			settle()
			next := (i + turn) % len(works)
			took[next] = seconds(works[next])
		}
		f.add("MB/s-written", float64(len(c.Nodes))*benchBytes/1e6/took[0])
		f.add("of-download", took[1]/took[0])
		ctl(c, 0, "topic", "delete", "bulk1")
		must(0, os.RemoveAll(dir))
	}
	f.report(b)
}

// BenchmarkRestoreMemory reports by how much a node's resident memory grows while it restores 256 MiB, and eight times
// as much.
func BenchmarkRestoreMemory(b *testing.B) {
	source := startBench(b)
	for _, topics := range []int{2, 16} {
		for source.topics < topics {
			source.fillWith(benchBytes/2, true)
		}
		source.backUp()
		c := harness.Start(b, harness.Options{Nodes: 1, Flags: storeFlags(b, "")})
		c.Nodes[0].ResetPeak()
		before := c.Nodes[0].RSS()
		ctl(c, 0, "restore", "--from", source.url)
		b.ReportMetric(float64(c.Nodes[0].PeakRSS()-before)/(1<<20), fmt.Sprintf("MiB-for-%d-MiB", topics*benchBytes/2>>20))
		destroy(c)
	}
}
