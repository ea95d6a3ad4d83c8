package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/vtop-log/vtop/storage/vfs"
)

// maxCalls limits the goroutines that are in calls of the file system (I13). Further requests wait, and then stall.
const maxCalls = 128

// directory is a Store on a volume that may hang, such as one on a network. A call of the file system cannot be
// interrupted, so each request has a goroutine that its caller can leave behind.
type directory struct {
	files files
	opt   Options
	calls chan struct{}
}

func newDirectory(fs vfs.FS, root string, opt Options) *directory {
	return &directory{files{fs, root, opt.NodeReserve}, opt, make(chan struct{}, maxCalls)}
}

// start runs work in the background, and returns the result that it reports first, or why the request has ended.
func (d *directory) start(r *request, work func(report chan<- error)) error {
	select {
	case d.calls <- struct{}{}:
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
	report := make(chan error, 1)
	go func() {
		defer func() { <-d.calls }()
		work(report)
	}()
	select {
	case err := <-report:
		return err
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
}

func (d *directory) do(ctx context.Context, verb, key string, work func(*request) error) error {
	r := newRequest(ctx, d.opt.Stall)
	defer r.end()
	return d.explain(verb, key, d.start(r, func(report chan<- error) { report <- work(r) }))
}

// explain puts the cause of an error first, as a bucket does.
func (d *directory) explain(verb, key string, err error) error {
	if err == nil {
		return nil
	}
	if withPath, ok := err.(*fs.PathError); ok {
		err = withPath.Err
	}
	if errors.Is(err, errStalled) {
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return fmt.Errorf("%w (%s %s)", err, verb, d.files.path(key))
}

// Put implements Store.
func (d *directory) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	data := open()
	return d.do(ctx, "write", key, func(r *request) error { return d.files.put(key, size, upload{r, data}) })
}

// Get implements Store.
func (d *directory) Get(ctx context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	r := newRequest(ctx, d.opt.Stall)
	body, pipe := io.Pipe()
	context.AfterFunc(r.ctx, func() { _ = body.Close() })
	if err := d.start(r, func(report chan<- error) {
		f, size, err := d.files.open(key)
		if report <- err; err == nil {
			defer f.Close()
			pipe.CloseWithError(copyBytes(pipe, io.NewSectionReader(f, offset, size), min(max(size-offset, 0), limit)))
		}
	}); err != nil {
		r.end()
		return nil, d.explain("read", key, err)
	}
	return newDownload(r, body, limit), nil
}

// List implements Store.
func (d *directory) List(ctx context.Context, folder string, found func(Entry)) error {
	return d.do(ctx, "list", folder, func(r *request) error {
		if err := d.files.mounted(); err != nil {
			return err
		}
		return d.files.walk(folder, func(e Entry) error { return r.callBack(func() { found(e) }) })
	})
}

// Folders implements Store.
func (d *directory) Folders(ctx context.Context) (folders []string, err error) {
	err = d.do(ctx, "list", "", func(r *request) error {
		names, err := d.files.folders()
		return cmp.Or(err, r.callBack(func() { folders = names }))
	})
	return folders, err
}

// Delete implements Store.
func (d *directory) Delete(ctx context.Context, key string) error {
	return d.do(ctx, "delete", key, func(*request) error { return d.files.delete(key) })
}
