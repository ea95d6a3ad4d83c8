package objstore

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/vtop-log/vtop/wait"
)

// attempts is how often a request is sent before its error is returned.
const attempts = 4

// bucket is a Store in S3. Every object is one PUT with Content-MD5, without a chunked signature or a trailing
// checksum, because many compatible servers refuse those.
type bucket struct {
	client *minio.Core
	name   string
	// prefix is empty, or ends with a slash.
	prefix string
	opt    Options
}

func openBucket(at Location, opt Options) (Store, error) {
	opt.Stall = cmp.Or(opt.Stall, 30*time.Second)
	client, err := minio.NewCore(at.Endpoint.Host, &minio.Options{
		Creds: credentials.New(keySource{opt}), Secure: at.Endpoint.Scheme == "https", Region: at.Region, MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("store at %s: %w", at.Endpoint.Host, err)
	}
	return &bucket{client, at.Bucket, strings.TrimPrefix(at.Prefix+"/", "/"), opt}, nil
}

// keySource implements credentials.Provider. Its keys are always expired, so that a changed file takes effect.
type keySource struct{ opt Options }

func (keySource) IsExpired() bool { return true }

func (s keySource) Retrieve() (credentials.Value, error) {
	keys, err := s.opt.CurrentKeys()
	return credentials.Value{AccessKeyID: keys.ID, SecretAccessKey: keys.Secret, SessionToken: keys.Token,
		SignerType: credentials.SignatureV4}, err
}

func (s keySource) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return s.Retrieve()
}

// request is one attempt. Its context ends if progress is not called within the stall limit.
type request struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	stall  time.Duration
}

func (b *bucket) newRequest(ctx context.Context) *request {
	r := &request{stall: b.opt.Stall}
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	r.timer = time.AfterFunc(r.stall, func() { r.cancel(fmt.Errorf("no progress for %s", r.stall)) })
	return r
}

func (r *request) progress() error {
	r.timer.Reset(r.stall)
	return nil
}

func (r *request) end() {
	r.timer.Stop()
	r.cancel(nil)
}

// retry calls send until it succeeds or fails permanently. After a success, the caller must end the request.
func (b *bucket) retry(ctx context.Context, what string, send func(*request) error) (*request, error) {
	if _, err := b.opt.CurrentKeys(); err != nil {
		return nil, err
	}
	for n := 1; ; n++ {
		r := b.newRequest(ctx)
		err := send(r)
		if err == nil {
			return r, nil
		}
		answer := minio.ToErrorResponse(err)
		err = cmp.Or(context.Cause(r.ctx), err)
		r.end()
		status := answer.StatusCode
		switch {
		case answer.Code == minio.NoSuchKey:
			return nil, fmt.Errorf("%s: %w", what, ErrNotFound)
		case status != 0:
			err = fmt.Errorf("HTTP %d %s: %s", status, answer.Code, answer.Message)
		}
		temporary := status < 300 || status >= 500 || status == http.StatusRequestTimeout ||
			status == http.StatusTooManyRequests || answer.Code == "BadDigest" || answer.Code == "RequestTimeout"
		if !temporary || n == attempts || wait.Sleep(ctx, wait.Pause(n, 200*time.Millisecond, 2*time.Second)) != nil {
			return nil, fmt.Errorf("%s in bucket %s: %w", what, b.name, err)
		}
	}
}

// do is retry for a request without a body to read.
func (b *bucket) do(ctx context.Context, what string, send func(*request) error) error {
	r, err := b.retry(ctx, what, send)
	if err == nil {
		r.end()
	}
	return err
}

// Put implements Store.
func (b *bucket) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	sum := md5.New()
	if _, err := io.CopyN(sum, watched{open(), ctx.Err}, size); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	return b.do(ctx, "write "+key, func(r *request) error {
		body := &lent{reader: watched{open(), r.progress}}
		defer body.takeBack()
		_, err := b.client.PutObject(r.ctx, b.name, b.prefix+key, body, size,
			base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
}

// lent is a request's body. Package http may still read it after the request has failed, which takeBack prevents.
type lent struct {
	mu     sync.Mutex
	reader io.Reader
}

func (l *lent) Read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reader == nil {
		return 0, io.ErrClosedPipe
	}
	return l.reader.Read(p)
}

func (l *lent) takeBack() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reader = nil
}

// Get implements Store.
func (b *bucket) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	var body io.ReadCloser
	r, err := b.retry(ctx, "read "+key, func(r *request) (err error) {
		body, _, _, err = b.client.GetObject(r.ctx, b.name, b.prefix+key, minio.GetObjectOptions{})
		return err
	})
	if err != nil {
		return nil, err
	}
	return download{body, r}, nil
}

type download struct {
	body    io.ReadCloser
	request *request
}

// Read never reports a broken connection as the end of the object.
func (d download) Read(p []byte) (int, error) {
	_ = d.request.progress()
	n, err := d.body.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the store closed the connection")
	}
	return n, err
}

func (d download) Close() error {
	defer d.request.end()
	return d.body.Close()
}

// List implements Store.
func (b *bucket) List(ctx context.Context, folder string) ([]Entry, error) {
	return b.list(ctx, folder+"/", true)
}

// Folders implements Store.
func (b *bucket) Folders(ctx context.Context) (names []string, err error) {
	entries, err := b.list(ctx, "", false)
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Key, "/"); ok {
			names = append(names, name)
		}
	}
	return names, err
}

func (b *bucket) list(ctx context.Context, prefix string, recursive bool) (found []Entry, err error) {
	err = b.do(ctx, "list "+b.prefix+prefix, func(r *request) error {
		found = nil
		opt := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: recursive}
		for object := range b.client.ListObjectsIter(r.ctx, b.name, opt) {
			if object.Err != nil {
				return object.Err
			}
			_ = r.progress()
			found = append(found, Entry{strings.TrimPrefix(object.Key, b.prefix), object.Size})
		}
		return r.ctx.Err() // the library ends a cancelled list without an error
	})
	return found, err
}

// Delete implements Store.
func (b *bucket) Delete(ctx context.Context, key string) error {
	err := b.do(ctx, "delete "+key, func(r *request) error {
		return b.client.RemoveObject(r.ctx, b.name, b.prefix+key, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
