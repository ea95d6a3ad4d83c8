package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

var (
	errStalled = errors.New("no progress")
	errCut     = errors.New("the store closed the connection")
)

// request is one attempt to use a store. Its context ends if it makes no progress within the stall limit.
type request struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	stall  time.Duration

	// mu is held while the request runs its caller's code. unreadable is the error of the caller's reader.
	mu         sync.Mutex
	unreadable error
}

func newRequest(ctx context.Context, stall time.Duration) *request {
	r := &request{stall: stall}
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	r.timer = time.AfterFunc(stall, func() { r.cancel(fmt.Errorf("%w for %s", errStalled, stall)) })
	return r
}

// callBack runs code of the caller, unless the request has ended. That counts as progress, however long it takes.
func (r *request) callBack(fn func()) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := context.Cause(r.ctx); err != nil {
		return err
	}
	r.timer.Stop()
	defer r.timer.Reset(r.stall)
	fn()
	return nil
}

// end returns once no code of the caller can run. Package http reads a body even after its request has failed.
func (r *request) end() {
	r.cancel(nil)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timer.Stop()
}

// upload is the caller's reader of an object.
type upload struct {
	request *request
	data    io.Reader
}

func (u upload) Read(p []byte) (n int, err error) {
	if ended := u.request.callBack(func() {
		if n, err = u.data.Read(p); err != nil && err != io.EOF {
			u.request.unreadable = err
		}
	}); ended != nil {
		return 0, ended
	}
	return n, err
}

// download is the store's reader of an object. Only the time in Read counts towards the stall limit.
type download struct {
	request *request
	data    io.Reader
	body    io.Closer
}

func newDownload(r *request, body io.ReadCloser, limit int64) download {
	r.timer.Stop()
	return download{r, io.LimitReader(body, limit), body}
}

// Read never reports a broken connection as the end of the object.
func (d download) Read(p []byte) (int, error) {
	d.request.timer.Reset(d.request.stall)
	defer d.request.timer.Stop()
	n, err := d.data.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errCut
	}
	if err != nil && err != io.EOF {
		err = cmp.Or(context.Cause(d.request.ctx), err)
	}
	return n, err
}

func (d download) Close() error {
	defer d.request.end()
	return d.body.Close()
}
