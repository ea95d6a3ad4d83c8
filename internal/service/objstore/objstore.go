// Package objstore stores immutable objects by key, in an S3 bucket or a directory. It relies only on atomic writes of
// complete objects, and on reads and lists that see earlier writes. It uses no conditional request.
//
// A request to a bucket (bucket.go, bucket_read.go) waits for its turn (lane.go), and is sent to the bucket's region
// (route.go). Only the store's own answer counts (screen.go). The kind of a failure (failure.go) decides how long the
// request is repeated (retry.go).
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

var (
	// ErrNotFound means that the store itself has answered that no object has the key.
	ErrNotFound = errors.New("object not found")
	// ErrUnavailable marks a failure that may end without an operator. The request has been repeated already.
	ErrUnavailable = errors.New("the store is unavailable")
	// ErrLocked means that a retention rule or a hold of the bucket protects the object.
	ErrLocked = errors.New("the bucket has locked the object")
)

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
	// A bucket needs Credentials, or else an Identity.
	Credentials Credentials
	Identity    *Identity
	// Variable returns an environment variable. It may be nil. No variable changes which store is used.
	Variable func(name string) string
	// Encryption is requested for each new object of a bucket.
	Encryption Encryption
	// Stall (30 s) is how long a request may make no progress.
	Stall time.Duration
	// Patience (15 s) is how long a request is repeated while a bucket is unavailable. Waiting may be nil. Otherwise it
	// is called, concurrently, with each failure for which a request needs that time.
	Patience time.Duration
	Waiting  func(error)
	// NodeReserve is the node's --disk-reserve, or 0 for the default. A directory leaves a multiple of it free.
	NodeReserve uint64
}

func (opt Options) withDefaults() Options {
	opt.Stall, opt.Patience = cmp.Or(opt.Stall, 30*time.Second), cmp.Or(opt.Patience, defaultPatience)
	if opt.Variable == nil {
		opt.Variable = func(string) string { return "" }
	}
	return opt
}

// Open returns the store at a location. It makes no request, so it succeeds while the store is down.
func Open(at Location, opt Options) (Store, error) {
	opt = opt.withDefaults()
	if at.dir != "" {
		return newDirectory(vfs.OS(), at.dir, opt), nil
	}
	return openBucket(at, opt)
}

// PutBytes is Put for an object in memory.
func PutBytes(ctx context.Context, store Store, key string, b []byte) error {
	return store.Put(ctx, key, int64(len(b)), func() io.Reader { return bytes.NewReader(b) })
}
