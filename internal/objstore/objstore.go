// Package objstore stores immutable objects by key, in an S3 bucket or a directory. It relies only on atomic writes of
// complete objects, and on reads and lists that see earlier writes. It uses no conditional request.
package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/vtop-log/vtop/storage/vfs"
)

// ErrNotFound means that no object has the key.
var ErrNotFound = errors.New("object not found")

// Store is a bucket with a prefix, or a directory. Keys are paths with slashes. It is safe for concurrent use.
type Store interface {
	// Put stores an object. It may call open several times, and each reader must return the same size bytes. After an
	// error, the complete object may still appear.
	Put(ctx context.Context, key string, size int64, open func() io.Reader) error
	// Get returns the bytes of an object. The caller must close the reader.
	Get(ctx context.Context, key string) (io.ReadCloser, error)
	// GetPart is like Get for length bytes from offset, or fewer if the object ends. length must be positive.
	GetPart(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error)
	// List returns all objects below a folder, in any order.
	List(ctx context.Context, folder string) ([]Entry, error)
	// Folders returns the names of the folders at the top.
	Folders(ctx context.Context) ([]string, error)
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, key string) error
}

// Entry is one object in a list.
type Entry struct {
	Key  string
	Size int64
}

// Options say how to reach a bucket. A directory needs none of them.
type Options struct {
	// CredentialsFile is read again for each request. If it is empty, Keys are used.
	CredentialsFile string
	Keys            Keys
	// Stall (30 s) is how long a request may make no progress.
	Stall time.Duration
	// Simulated replaces every store. Only the simulation sets it.
	Simulated Store
}

// Location is a parsed store URL. It contains no secret.
type Location struct {
	// Dir is set for a directory, and the other fields for a bucket.
	Dir                    string
	Bucket, Prefix, Region string
	Endpoint               *url.URL
}

const urlForm = "want an absolute directory, or s3://BUCKET/PREFIX?endpoint=https://HOST&region=REGION"

// Parse reads a store URL. Its errors never quote the text, which may contain a password by mistake.
func Parse(text string) (Location, error) {
	if dir := strings.TrimPrefix(text, "file://"); filepath.IsAbs(dir) {
		return Location{Dir: filepath.Clean(dir)}, nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "s3" || u.Host == "" || u.Fragment != "" {
		return Location{}, errors.New("invalid store: " + urlForm)
	}
	if strings.Contains(text, "@") {
		return Location{}, errors.New("the store's URL must not contain credentials: use --store-credentials")
	}
	query, err := url.ParseQuery(u.RawQuery)
	for name, values := range query {
		if name != "endpoint" && name != "region" || len(values) > 1 {
			err = errors.ErrUnsupported
		}
	}
	if err != nil {
		return Location{}, errors.New("the store's URL has an unknown or repeated parameter: " + urlForm)
	}
	at := Location{Bucket: u.Host, Prefix: strings.Trim(u.Path, "/"), Region: cmp.Or(query.Get("region"), "us-east-1")}
	at.Endpoint, err = parseEndpoint(cmp.Or(query.Get("endpoint"), "https://s3."+at.Region+".amazonaws.com"))
	return at, err
}

func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil ||
		strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return nil, errors.New("invalid endpoint of the store: want https://HOST or https://HOST:PORT")
	}
	if host := u.Hostname(); u.Scheme == "http" && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil, fmt.Errorf("the store's endpoint %s is not loopback and has no TLS: use https", u.Host)
	}
	return u, nil
}

// Open returns the store that a URL names. It makes no request, so it succeeds while the store is down.
func Open(text string, opt Options) (Store, error) {
	at, err := Parse(text)
	switch {
	case err != nil:
		return nil, err
	case opt.Simulated != nil:
		return opt.Simulated, nil
	case at.Dir != "":
		return directory{vfs.OS(), at.Dir}, nil
	}
	return openBucket(at, opt)
}
