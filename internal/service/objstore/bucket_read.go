package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7"
)

// Get implements Store. It also works with a server that ignores the range.
func (b *bucket) Get(ctx context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	o := &objectReader{call: b.newCall(ctx, verbRead, key), next: offset, end: offset + min(limit, All-offset)}
	if err := o.open(); err != nil {
		return nil, err
	}
	return o, nil
}

// objectReader continues a download where it was cut.
type objectReader struct {
	call *call
	// next is the offset of the next byte, and end that after the last requested one, or All.
	next, end int64
	// body began at the offset opened. header is that of its answer. size is the object's, or -1 if that did not say.
	body         io.ReadCloser
	header       http.Header
	opened, size int64
	// failure ends all further reads.
	failure error
}

func (o *objectReader) open() error {
	var opt minio.GetObjectOptions
	if o.end != All {
		opt.Set("Range", fmt.Sprint("bytes=", o.next, "-", o.end-1))
	} else if o.next > 0 {
		opt.Set("Range", fmt.Sprint("bytes=", o.next, "-"))
	}
	b := o.call.bucket
	_, err := o.call.repeat(func(x *exchange) error {
		body, _, header, err := x.client.GetObject(x.ctx, b.bucket, b.prefix+o.call.key, opt)
		if x.answer.beyondEnd() && o.next >= o.size {
			o.body, o.opened, o.size = newDownload(x.request, http.NoBody, 0), o.next, o.next
			return nil
		} else if err != nil {
			return err
		}
		if err = o.accept(newDownload(x.request, body, All), header); err != nil {
			_ = body.Close()
		}
		return err
	})
	return err
}

// accept makes the body of an answer the source of the next bytes.
func (o *objectReader) accept(body download, header http.Header) error {
	size, err := objectSize(header, o.next)
	// A proxy's page would pass for a damaged object. But a tool that has copied the object may have changed its type.
	if err == nil && (!describesObject(header) || !strings.Contains(header.Get("Content-Type"), "octet-stream")) {
		err = o.call.findInList(size)
	}
	if err == nil && header.Get("Content-Range") == "" {
		_, err = io.Copy(io.Discard, io.LimitReader(body, o.next))
	}
	if err != nil {
		return err
	}
	if o.header != nil && etagOf(o.header) != etagOf(header) {
		return permanentError{errors.New("the object was replaced during its download")}
	}
	o.body, o.header, o.opened, o.size = body, header, o.next, size
	return nil
}

// objectSize returns the size of the object that an answer has a part of, or -1.
func objectSize(header http.Header, offset int64) (int64, error) {
	text := header.Get("Content-Length")
	if part := header.Get("Content-Range"); part != "" {
		if !strings.HasPrefix(part, fmt.Sprint("bytes ", offset, "-")) {
			return 0, fmt.Errorf("the store answered with the range %.40q, want one from byte %d", part, offset)
		}
		_, text, _ = strings.Cut(part, "/")
	}
	if size, err := strconv.ParseInt(text, 10, 64); err == nil && size >= 0 {
		return size, nil
	}
	return -1, nil
}

// Read implements io.Reader.
func (o *objectReader) Read(p []byte) (int, error) {
	for o.failure == nil && len(p) > 0 {
		if o.next >= o.end || o.size >= 0 && o.next >= o.size {
			return 0, io.EOF
		}
		n, err := o.body.Read(p[:min(int64(len(p)), o.end-o.next)])
		if o.next += int64(n); n > 0 || err == nil {
			return n, nil // the next read returns the error again
		}
		if err == io.EOF && o.size < 0 && o.next == o.opened {
			return 0, io.EOF // without a size, only another request shows that the connection was not cut
		}
		o.failure = o.resume(err)
	}
	return 0, o.failure
}

func (o *objectReader) resume(cause error) error {
	_ = o.body.Close()
	if o.next > o.opened {
		o.call.progressed()
		return o.open()
	}
	if cause == io.EOF {
		cause = errCut
	}
	if err := o.call.pause(o.call.bucket.unanswered(cause)); err != nil {
		return err
	}
	return o.open()
}

// Close implements io.Closer.
func (o *objectReader) Close() error {
	o.failure = http.ErrBodyReadAfterClose
	return o.body.Close()
}
