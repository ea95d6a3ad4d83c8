package objstore

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// GetPart implements Store.
func (b *bucket) GetPart(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	var opt minio.GetObjectOptions
	if err := opt.SetRange(offset, offset+length-1); err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	var body io.ReadCloser
	var header http.Header
	r, err := b.retry(ctx, "read "+key, func(r *request) (err error) {
		body, _, header, err = b.client.GetObject(r.ctx, b.name, b.prefix+key, opt)
		if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
			body, header, err = http.NoBody, nil, nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	d := download{body, r}
	switch sent := header.Get("Content-Range"); {
	case sent == "": // the server has ignored the range, and sends everything
		if _, err = io.CopyN(io.Discard, d, offset); err == io.EOF {
			err = nil
		}
	case !strings.HasPrefix(sent, fmt.Sprintf("bytes %d-", offset)):
		err = fmt.Errorf("the store sent %q, want the bytes from %d", sent, offset)
	}
	if err != nil {
		_ = d.Close()
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	return part{io.LimitReader(d, length), d}, nil
}

// GetPart implements Store.
func (d directory) GetPart(_ context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	f, _, err := d.open(key)
	if err != nil {
		return nil, err
	}
	return part{io.NewSectionReader(f, offset, length), f}, nil
}

// part is some of the bytes of an open object.
type part struct {
	io.Reader
	io.Closer
}
