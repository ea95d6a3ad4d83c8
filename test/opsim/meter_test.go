package opsim

import (
	"context"
	"io"
	"strings"
	"sync"

	"github.com/vtop-log/vtop/internal/service/objstore"
)

// S3 lists pageKeys objects in one request, each with about entryBytes of XML around its key.
const pageKeys, entryBytes = 1000, 190

// costs are those of a large cluster.
type costs struct {
	// requests are those of the points, and sweepRequests those that follow them. pages counts the lists among both.
	requests, sweepRequests, pages float64
	downloaded, uploaded           float64
}

// meter is a bucket that counts what a large cluster would ask of it. The running node is one of many equal shares of
// that cluster, so everything that grows with the ranges counts that many times.
type meter struct {
	*bucket
	nodes, shares float64

	countMu sync.Mutex
	costs   costs
	// sweeping is set by the list of points that follows each point, and cleared by rest.
	sweeping bool
}

func (m *meter) count(requests, downloaded, uploaded float64) {
	m.countMu.Lock()
	defer m.countMu.Unlock()
	if m.sweeping {
		m.costs.sweepRequests += requests
	} else {
		m.costs.requests += requests
	}
	m.costs.downloaded, m.costs.uploaded = m.costs.downloaded+downloaded, m.costs.uploaded+uploaded
}

// rest is called between two points. It returns the costs since the last call.
func (m *meter) rest() (c costs) {
	m.countMu.Lock()
	defer m.countMu.Unlock()
	c, m.costs, m.sweeping = m.costs, costs{}, false
	return c
}

// copies returns the number of objects in the large cluster for which one stands.
func (m *meter) copies(key string) float64 {
	if strings.Contains(key, "/segments") {
		return m.shares
	}
	return 1
}

func (m *meter) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	m.count(m.copies(key), 0, m.shares*float64(size))
	return m.bucket.Put(ctx, key, size, open)
}

func (m *meter) Get(ctx context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	if limit == 1 { // such a test for an object is made once for each node
		m.count(m.nodes, m.nodes, 0)
		return m.bucket.Get(ctx, key, offset, limit)
	}
	m.mu.Lock()
	size := int64(len(m.objects[key]))
	m.mu.Unlock()
	m.count(m.copies(key), m.shares*float64(min(max(size-offset, 0), limit)), 0)
	return m.bucket.Get(ctx, key, offset, limit)
}

func (m *meter) List(ctx context.Context, folder string, found func(objstore.Entry)) error {
	var entries, bytes float64
	err := m.bucket.List(ctx, folder, func(e objstore.Entry) {
		entries, bytes = entries+1, bytes+float64(entryBytes+len(e.Key))
		found(e)
	})
	pages := 1 + float64(int(entries*m.copies(folder)/pageKeys))
	m.countMu.Lock()
	m.sweeping = m.sweeping || strings.HasSuffix(folder, "/points")
	m.costs.pages += pages
	m.countMu.Unlock()
	m.count(pages, bytes*m.copies(folder), 0)
	return err
}

func (m *meter) Delete(ctx context.Context, key string) error {
	m.count(m.copies(key), 0, 0)
	return m.bucket.Delete(ctx, key)
}
