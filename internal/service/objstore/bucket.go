package objstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// bucket is a Store in S3. Every object is one PUT with Content-MD5, without a chunked signature or a trailing
// checksum, because many compatible servers refuse those.
type bucket struct {
	Location
	opt    Options
	signer *signer
	router *router
	// Stores limit reads and writes separately.
	reads, writes *lane
}

// dialTime is shorter than the library's limit, because a request may have to try several hosts.
const dialTime = 10 * time.Second

// idleConns is the most requests that a restore or a sweep sends at a time, so that they need no new connections.
const idleConns = 32

func openBucket(at Location, opt Options) (Store, error) {
	network, err := minio.DefaultTransport(at.endpoint.Scheme == "https")
	if err != nil {
		return nil, err
	}
	network.DialContext = (&net.Dialer{Timeout: dialTime}).DialContext
	network.MaxIdleConnsPerHost = idleConns
	return newBucket(at, opt, network)
}

func newBucket(at Location, opt Options, network http.RoundTripper) (_ Store, err error) {
	if err := checkVariables(opt.Variable); err != nil {
		return nil, err
	}
	var keys Keys
	if opt.Identity == nil {
		if keys, err = opt.Credentials(); err != nil {
			return nil, err
		}
	}
	b := &bucket{Location: at, opt: opt, signer: new(signer), reads: newLane(), writes: newLane()}
	b.router, err = newRouter(at, regionOf(opt.Variable), keys.region,
		minio.Options{Creds: credentials.New(b.signer), Transport: screen{network}, MaxRetries: 1})
	if err != nil {
		return nil, fmt.Errorf("invalid store %q: %w", at, err)
	}
	return b, nil
}

// keys returns those for the next request, and passes them to the library.
func (b *bucket) keys(ctx context.Context) (keys Keys, err error) {
	if b.opt.Identity != nil {
		keys, err = b.opt.Identity.keys(ctx)
	} else {
		keys, err = b.opt.Credentials()
	}
	if err == nil {
		b.signer.latest.Store(&keys)
	}
	return keys, err
}

// signer implements credentials.Provider. It never waits, because the library holds a lock for all requests meanwhile.
type signer struct{ latest atomic.Pointer[Keys] }

func (*signer) IsExpired() bool { return true }

func (s *signer) Retrieve() (credentials.Value, error) {
	keys := s.latest.Load()
	return credentials.Value{AccessKeyID: keys.ID, SecretAccessKey: keys.Secret, SessionToken: keys.Token,
		SignerType: credentials.SignatureV4}, nil
}

func (s *signer) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return s.Retrieve()
}

// Put implements Store.
func (b *bucket) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	_, err := b.put(ctx, key, size, open)
	return err
}

// put also returns the header of the answer.
func (b *bucket) put(ctx context.Context, key string, size int64, open func() io.Reader) (h http.Header, _ error) {
	sum, err := md5Of(open(), size)
	if err != nil {
		return nil, err
	}
	opt := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: b.opt.Encryption}
	c, status := b.newCall(ctx, verbWrite, key), 0
	err = c.do(func(x *exchange) error {
		_, err := x.client.PutObject(x.ctx, b.bucket, b.prefix+key, upload{x.request, open()}, size,
			base64.StdEncoding.EncodeToString(sum), "", opt)
		if h, status = x.answer.header, x.answer.status; err == nil && !describesObject(h) {
			x.timer.Stop()
			return c.findInList(size)
		}
		return err
	})
	// A request whose answer was lost may have stored the object. A lock then refuses the next one, perhaps without
	// naming the reason.
	if errors.Is(err, ErrLocked) || status == http.StatusForbidden && !errors.Is(err, ErrUnavailable) {
		if stored, failed := b.has(ctx, key, size, sum); stored || errors.Is(failed, ErrUnavailable) {
			return h, failed
		}
	}
	return h, err
}

// findInList returns an error unless the store lists the call's object with a size.
func (c *call) findInList(size int64) error {
	listed := false
	err := c.bucket.list(c.ctx, c.key, true, func(e Entry) { listed = listed || e.Key == c.key && e.Size == size })
	if err != nil {
		return permanentError{err} // the list has had the attempts
	} else if !listed {
		return fmt.Errorf("the answer of %s does not agree with its list. %s", c.bucket.endpoint.Host, proxyHint)
	}
	return nil
}

// has reports whether an object has a size and an MD5 sum.
func (b *bucket) has(ctx context.Context, key string, size int64, sum []byte) (bool, error) {
	body, err := b.Get(ctx, key, 0, All)
	if err != nil {
		return false, err
	}
	defer body.Close()
	stored, err := md5Of(body, size)
	if err != nil {
		return false, err
	}
	if _, err := io.CopyN(io.Discard, body, 1); err != io.EOF {
		return false, err
	}
	return bytes.Equal(stored, sum), nil
}

func md5Of(r io.Reader, size int64) ([]byte, error) {
	sum := md5.New()
	_, err := io.CopyN(sum, r, size)
	return sum.Sum(nil), err
}

// List implements Store.
func (b *bucket) List(ctx context.Context, folder string, found func(Entry)) error {
	return b.list(ctx, folder+"/", true, found)
}

// Folders implements Store.
func (b *bucket) Folders(ctx context.Context) (names []string, err error) {
	err = b.list(ctx, "", false, func(e Entry) {
		if name, ok := strings.CutSuffix(e.Key, "/"); ok {
			names = append(names, name)
		}
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

// list continues after the last key if a page fails. Each page has its own attempts, because there can be thousands.
func (b *bucket) list(ctx context.Context, prefix string, recursive bool, found func(Entry)) error {
	opt, c := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: recursive}, b.newCall(ctx, verbList, prefix)
	return c.do(func(x *exchange) error {
		last, err := b.listPages(x, opt, found)
		if recursive && last > opt.StartAfter {
			opt.StartAfter = last
			c.progressed()
		}
		return err
	})
}

func (b *bucket) listPages(x *exchange, opt minio.ListObjectsOptions, found func(Entry)) (last string, _ error) {
	for object := range x.client.ListObjectsIter(x.ctx, b.bucket, opt) {
		if object.Err != nil {
			return last, object.Err
		}
		entry := Entry{Key: strings.TrimPrefix(object.Key, b.prefix), Size: object.Size}
		if err := x.callBack(func() { found(entry) }); err != nil {
			return last, err
		}
		last = object.Key
	}
	return last, x.ctx.Err() // the library ends a cancelled list without an error
}

// Delete implements Store.
func (b *bucket) Delete(ctx context.Context, key string) error {
	err := b.newCall(ctx, verbDelete, key).do(func(x *exchange) error {
		return x.client.RemoveObject(x.ctx, b.bucket, b.prefix+key, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
