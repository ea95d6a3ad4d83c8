// Package objstore stores immutable objects by key, in an S3 bucket or a directory. It relies only on atomic writes of
// complete objects, and on reads and lists that see earlier writes. It uses no conditional request.
package objstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/vtop-log/vtop/storage/vfs"
)

// ErrNotFound means that no object has the key.
var ErrNotFound = errors.New("object not found")

// Store is a bucket with a prefix, or a directory. Keys are paths with slashes. It is safe for concurrent use. Every
// call returns when its context ends, or when it has made no progress for some time.
type Store interface {
	// Put stores an object. It may call open several times, and each reader must return the same size bytes. After an
	// error, the complete object may still appear.
	Put(ctx context.Context, key string, size int64, open func() io.Reader) error
	// Get returns the bytes of an object from an offset on: at most limit, which must be positive. The caller must close
	// the reader.
	Get(ctx context.Context, key string, offset, limit int64) (io.ReadCloser, error)
	// List calls found for each object below a folder, in any order, and possibly more than once.
	List(ctx context.Context, folder string, found func(Entry)) error
	// Folders returns the names of the folders at the top.
	Folders(ctx context.Context) ([]string, error)
	// Delete removes an object, also an unfinished one. It succeeds if none exists.
	Delete(ctx context.Context, key string) error
}

// All is the limit with which Get returns the rest of an object.
const All int64 = 1<<63 - 1

// Entry is one object in a list.
type Entry struct {
	Key  string
	Size int64
	// Unfinished marks the file of a Put that is running or has crashed. It can only be deleted.
	Unfinished bool
}

// Options are the settings of a store that are not part of its URL.
type Options struct {
	// Credentials are needed for a bucket.
	Credentials Credentials
	// Stall (30 s) is how long a request may make no progress.
	Stall time.Duration
	// NodeReserve is the node's --disk-reserve, or 0 for the default. A directory leaves a multiple of it free.
	NodeReserve uint64
}

// Open returns the store at a location. It makes no request, so it succeeds while the store is down.
func Open(at Location, opt Options) (Store, error) {
	opt.Stall = cmp.Or(opt.Stall, 30*time.Second)
	if at.dir != "" {
		return newDirectory(vfs.OS(), at.dir, opt), nil
	}
	return openBucket(at, opt)
}

// PutBytes is Put for an object in memory.
func PutBytes(ctx context.Context, store Store, key string, b []byte) error {
	return store.Put(ctx, key, int64(len(b)), func() io.Reader { return bytes.NewReader(b) })
}
