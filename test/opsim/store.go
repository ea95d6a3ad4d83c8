package opsim

import (
	"bytes"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// bucket is an object store in memory. It implements objstore.Store, and never fails.
type bucket struct {
	mu      sync.Mutex
	objects map[string][]byte
	// deletions counts the deleted objects.
	deletions int
}

// Put implements objstore.Store.
func (b *bucket) Put(_ context.Context, key string, _ int64, open func() io.Reader) error {
	data, err := io.ReadAll(open())
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.objects[key] = data
	return nil
}

// Get implements objstore.Store.
func (b *bucket) Get(_ context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	data, ok := b.objects[key]
	if !ok {
		return nil, objstore.ErrNotFound
	}
	return io.NopCloser(io.LimitReader(bytes.NewReader(data[min(offset, int64(len(data))):]), limit)), nil
}

// List implements objstore.Store.
func (b *bucket) List(_ context.Context, folder string, found func(objstore.Entry)) error {
	for key, data := range b.content() {
		if strings.HasPrefix(key, folder+"/") {
			found(objstore.Entry{Key: key, Size: int64(len(data))})
		}
	}
	return nil
}

// Folders implements objstore.Store.
func (b *bucket) Folders(context.Context) ([]string, error) {
	folders := map[string]bool{}
	for key := range b.content() {
		folder, _, _ := strings.Cut(key, "/")
		folders[folder] = true
	}
	return slices.Sorted(maps.Keys(folders)), nil
}

// Delete implements objstore.Store.
func (b *bucket) Delete(_ context.Context, key string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.objects, key)
	b.deletions++
	return nil
}

func (b *bucket) content() map[string][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.objects)
}

func (b *bucket) has(key archive.PointKey) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.objects[key.String()] != nil
}

// hasDeleted reports whether an object was deleted since the last call.
func (b *bucket) hasDeleted() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	deleted := b.deletions > 0
	b.deletions = 0
	return deleted
}

// uploads is one cluster's access to a bucket. It notes the points that the cluster writes.
type uploads struct {
	*bucket

	pointsMu sync.Mutex
	points   []archive.PointKey
}

// Put implements objstore.Store.
func (u *uploads) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	err := u.bucket.Put(ctx, key, size, open)
	if point, ok := archive.ParsePointKey(key); ok && err == nil {
		u.pointsMu.Lock()
		defer u.pointsMu.Unlock()
		u.points = append(u.points, point)
	}
	return err
}

// newPoints returns the points that were written since the last call.
func (u *uploads) newPoints() []archive.PointKey {
	u.pointsMu.Lock()
	defer u.pointsMu.Unlock()
	points := u.points
	u.points = nil
	return points
}
