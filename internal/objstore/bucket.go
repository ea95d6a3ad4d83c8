package objstore

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/vtop-log/vtop/wait"
)

// attempts is how often a request is sent before its error is returned. After a stall, it is sent only once more.
const attempts = 4

// bucket is a Store in S3. Every object is one PUT with Content-MD5, without a chunked signature or a trailing
// checksum, because many compatible servers refuse those.
type bucket struct {
	Location
	client *minio.Core
	opt    Options
}

func openBucket(at Location, opt Options) (Store, error) {
	if _, err := opt.Credentials(); err != nil {
		return nil, err
	}
	client, err := minio.NewCore(at.endpoint.Host, &minio.Options{
		Creds: credentials.New(keySource(opt.Credentials)), Secure: at.endpoint.Scheme == "https", Region: at.region,
		MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("invalid store %q: %w", at, err)
	}
	return &bucket{at, client, opt}, nil
}

// keySource implements credentials.Provider. Its keys are always expired, so that a changed file takes effect.
type keySource Credentials

func (keySource) IsExpired() bool { return true }

func (s keySource) Retrieve() (credentials.Value, error) {
	keys, err := s()
	return credentials.Value{AccessKeyID: keys.ID, SecretAccessKey: keys.Secret, SessionToken: keys.Token,
		SignerType: credentials.SignatureV4}, err
}

func (s keySource) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return s.Retrieve()
}

// retry calls send until it succeeds or fails permanently. After a success, the caller must end the request. An error
// begins with its cause, because keys are long and the status clips its texts.
func (b *bucket) retry(ctx context.Context, verb, key string, send func(*request) error) (*request, error) {
	for n, stall := 1, b.opt.Stall; ; n++ {
		r := newRequest(ctx, stall)
		err := send(r)
		if err == nil {
			return r, nil
		}
		temporary, err := b.explain(cmp.Or(context.Cause(r.ctx), err))
		r.end()
		if errors.Is(err, errStalled) {
			temporary, stall = stall == b.opt.Stall, 2*stall
		}
		if !temporary || n == attempts || wait.Sleep(ctx, wait.Pause(n, 200*time.Millisecond, 2*time.Second)) != nil {
			return nil, fmt.Errorf("%w (%s s3://%s/%s)", err, verb, b.bucket, b.prefix+key)
		}
	}
}

// explain shortens an error of the library, and says whether another attempt may succeed.
func (b *bucket) explain(err error) (temporary bool, _ error) {
	answer := minio.ToErrorResponse(err)
	status := answer.StatusCode
	switch {
	case answer.Code == minio.NoSuchKey:
		return false, ErrNotFound
	case status == 0:
		if withURL, ok := errors.AsType[*url.Error](err); ok {
			err = withURL.Err
		}
		if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
			return false, fmt.Errorf("%w. Set SSL_CERT_FILE to a file with the CA of %s", err, b.endpoint.Host)
		}
		return true, err
	}
	keys, _ := b.opt.Credentials() // without keys, no request was sent
	temporary = status < 300 || status >= 500 || status == http.StatusRequestTimeout ||
		status == http.StatusTooManyRequests || answer.Code == "BadDigest" || answer.Code == "RequestTimeout"
	return temporary, fmt.Errorf("%s answered HTTP %d: %.160q", b.endpoint.Host, status, keys.hide(answer.Error()))
}

// do is retry for a request without a body to read.
func (b *bucket) do(ctx context.Context, verb, key string, send func(*request) error) error {
	r, err := b.retry(ctx, verb, key, send)
	if err == nil {
		r.end()
	}
	return err
}

// Put implements Store.
func (b *bucket) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	sum := md5.New()
	if _, err := io.CopyN(sum, open(), size); err != nil {
		return err
	}
	return b.do(ctx, "write", key, func(r *request) error {
		_, err := b.client.PutObject(r.ctx, b.bucket, b.prefix+key, upload{r, open()}, size,
			base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
}

// Get implements Store. It also works with a server that ignores the range.
func (b *bucket) Get(ctx context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	var opt minio.GetObjectOptions
	if limit != All {
		opt.Set("Range", fmt.Sprint("bytes=", offset, "-", offset+limit-1))
	} else if offset > 0 {
		opt.Set("Range", fmt.Sprint("bytes=", offset, "-"))
	}
	var body io.ReadCloser
	var header http.Header
	r, err := b.retry(ctx, "read", key, func(r *request) (err error) {
		body, _, header, err = b.client.GetObject(r.ctx, b.bucket, b.prefix+key, opt)
		if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable { // the object is shorter
			body, err = http.NoBody, nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := seek(newDownload(r, body, All), header.Get("Content-Range"), offset); err != nil {
		_ = body.Close()
		r.end()
		return nil, fmt.Errorf("%w (read s3://%s/%s)", err, b.bucket, b.prefix+key)
	}
	return newDownload(r, body, limit), nil
}

// seek advances the body of a response to the requested offset, or to its end.
func seek(body io.Reader, contentRange string, offset int64) error {
	if contentRange == "" {
		_, err := io.Copy(io.Discard, io.LimitReader(body, offset))
		return err
	}
	if !strings.HasPrefix(contentRange, fmt.Sprint("bytes ", offset, "-")) {
		return fmt.Errorf("the store answered with the range %.40q, want one from byte %d", contentRange, offset)
	}
	return nil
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
func (b *bucket) list(ctx context.Context, prefix string, recursive bool, found func(Entry)) (err error) {
	opt := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: recursive}
	for interrupted := true; interrupted && err == nil; {
		err = b.do(ctx, "list", prefix, func(r *request) error {
			last, err := b.listPages(r, opt, found)
			if interrupted = err != nil && recursive && last > opt.StartAfter; interrupted {
				opt.StartAfter, err = last, nil
			}
			return err
		})
	}
	return err
}

func (b *bucket) listPages(r *request, opt minio.ListObjectsOptions, found func(Entry)) (last string, _ error) {
	for object := range b.client.ListObjectsIter(r.ctx, b.bucket, opt) {
		if object.Err != nil {
			return last, object.Err
		}
		entry := Entry{Key: strings.TrimPrefix(object.Key, b.prefix), Size: object.Size}
		if err := r.callBack(func() { found(entry) }); err != nil {
			return last, err
		}
		last = object.Key
	}
	return last, r.ctx.Err() // the library ends a cancelled list without an error
}

// Delete implements Store.
func (b *bucket) Delete(ctx context.Context, key string) error {
	err := b.do(ctx, "delete", key, func(r *request) error {
		return b.client.RemoveObject(r.ctx, b.bucket, b.prefix+key, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
