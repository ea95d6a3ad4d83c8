package transport

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
)

const (
	// maxTransfers limits the concurrent segment requests. Each needs a buffer of SegmentStep bytes. More are refused
	// with vtop.ErrOverloaded.
	maxTransfers = 32
	// stepTimeout limits the time to send one step.
	stepTimeout = bodyTimeout

	headerPressure = "Vtop-Pressure"
	// errorType is the content type of a refused segment request. Its body is an encoded ErrorDetail.
	errorType = "application/vnd.vtop.error"
	// maxErrorText limits the text in such a body, and maxError the whole body, in bytes.
	maxErrorText = 4 << 10
	maxError     = 8 << 10
)

// serveSegments answers GET and HEAD requests below segmentPrefix. The whole request has no time limit, because a
// segment can be large and the caller may read slowly on purpose. Each step has a time limit instead.
func (m *Mux) serveSegments(w http.ResponseWriter, r *http.Request) {
	setHeaders(w.Header(), m.opt.Self(), "")
	from, err := m.admitRequest(r.Context(), r.Header, segmentPrefix, AccessTransfer)
	if err != nil {
		m.refuseSegment(w, err)
		return
	}
	defer m.transfers.Add(-1) // also after the panic that closes the connection
	if m.transfers.Add(1) > maxTransfers {
		err = refusef(vtop.ErrOverloaded, "node %q is already sending %d segments", m.opt.Self().Name, maxTransfers)
	} else {
		err = m.serveSegment(w, r, from)
	}
	if err != nil {
		m.log.Debug("refused a segment request", "node", from.Name, "url", r.URL, "error", err)
		m.refuseSegment(w, err)
	}
}

// serveSegment returns an error only if no response was sent yet.
func (m *Mux) serveSegment(w http.ResponseWriter, r *http.Request, from Caller) error {
	if r.Body != http.NoBody {
		// The server reads some of the body afterwards, and reports a broken connection then.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout))
		return refusef(ErrInvalid, "a segment request must not have a body")
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return refusef(ErrInvalid, "method %.20s is not allowed: segments can only be read", r.Method)
	}
	seg, manifest, err := segmentFromURL(r.URL.Path, r.URL.RawQuery)
	if err != nil {
		return err
	}
	bytes, err := m.openSegment(r.Context(), from, seg, manifest)
	if err != nil {
		return err
	}
	if bytes.Release != nil {
		defer bytes.Release()
	}
	off, n, err := byteRange(r.Header.Get("Range"), bytes.Size)
	if err != nil {
		return err
	}
	return m.sendSegment(w, r, seg, bytes, off, n)
}

func (m *Mux) openSegment(ctx context.Context, from Caller, seg SegmentRef, manifest bool) (*SegmentBytes, error) {
	m.mu.Lock()
	h := m.segments
	m.mu.Unlock()
	if h == nil {
		return nil, refusef(ErrUnimplemented, "this node does not serve segments now")
	}
	open := h.OpenSegment
	if manifest {
		open = h.OpenManifest
	}
	bytes, err := open(ctx, from, seg)
	if err != nil {
		return nil, err
	}
	if bytes == nil || bytes.Bytes == nil || bytes.Size < 1 || bytes.Size > MaxSegmentSize {
		if bytes != nil && bytes.Release != nil {
			bytes.Release()
		}
		return nil, fmt.Errorf("segment %d of range %s was opened without data", seg.Base, seg.Range)
	}
	return bytes, nil
}

// sendSegment reads the first step before it responds, so that it can refuse the request with a reason if the data
// cannot be read. If a later step fails, it closes the connection. The caller then requests the rest, and gets the
// reason.
func (m *Mux) sendSegment(w http.ResponseWriter, r *http.Request, seg SegmentRef, bytes *SegmentBytes, off,
	n int64) error {
	buf := getBuffer(SegmentStep)
	defer buf.put()
	step := buf.bytes[:min(n, SegmentStep-off%SegmentStep)]
	if r.Method != http.MethodHead {
		if err := readStep(bytes.Bytes, step, off); err != nil {
			return err
		}
	}
	status := http.StatusOK
	header := w.Header()
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Length", strconv.FormatInt(n, 10))
	header.Set("Accept-Ranges", "bytes")
	header.Set("ETag", `"`+hex.EncodeToString(seg.Root[:])+`"`)
	header.Set(headerPressure, strconv.Itoa(min(max(bytes.Pressure, PressureUnknown), 100)))
	if r.Header.Get("Range") != "" {
		status = http.StatusPartialContent
		header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", off, off+n-1, bytes.Size))
	}
	w.WriteHeader(status)
	if r.Method == http.MethodHead {
		return nil
	}
	ctl := http.NewResponseController(w)
	for {
		_ = ctl.SetWriteDeadline(time.Now().Add(stepTimeout)) // a broken connection is reported by the next write
		if _, err := w.Write(step); err != nil {
			return nil // the caller has disconnected or reads nothing, so the error cannot be reported to it
		}
		off, n = off+int64(len(step)), n-int64(len(step))
		if n == 0 {
			return nil
		}
		step = buf.bytes[:min(n, SegmentStep)]
		err := r.Context().Err()
		if err == nil {
			err = readStep(bytes.Bytes, step, off)
		}
		if err != nil {
			m.log.Warn("cannot send the rest of a segment", "range", seg.Range.String(), "base", seg.Base, "at", off,
				"error", err)
			panic(http.ErrAbortHandler)
		}
	}
}

// readStep fills p.
func readStep(r io.ReaderAt, p []byte, off int64) error {
	n, err := r.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if err == nil || err == io.EOF {
		err = fmt.Errorf("%w: read %d bytes at offset %d, expected %d", io.ErrUnexpectedEOF, n, off, len(p))
	}
	return err
}

func (m *Mux) refuseSegment(w http.ResponseWriter, err error) {
	detail := detailOf(m.opt.Self().Name, err)
	if len(detail.Message) > maxErrorText {
		detail.Message = detail.Message[:maxErrorText]
	}
	detail.Message = strings.ToValidUTF8(detail.Message, "?")
	body, merr := proto.Marshal(detail)
	if merr != nil {
		body = nil // send only the status
	}
	w.Header().Set("Content-Type", errorType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(statusOf(err))
	_, _ = w.Write(body) // if this fails, the caller has disconnected
}

// statusOf returns the HTTP status of a refused segment request. vtop itself uses the ErrorDetail.
func statusOf(err error) int {
	switch rowOf(err).http {
	case connect.CodeInvalidArgument:
		return http.StatusBadRequest
	case connect.CodePermissionDenied:
		return http.StatusForbidden
	case connect.CodeNotFound:
		return http.StatusNotFound
	case connect.CodeOutOfRange:
		return http.StatusRequestedRangeNotSatisfiable
	case connect.CodeAborted, connect.CodeFailedPrecondition:
		return http.StatusConflict
	case connect.CodeResourceExhausted, connect.CodeUnavailable:
		return http.StatusServiceUnavailable
	case connect.CodeUnimplemented:
		return http.StatusNotImplemented
	case connect.CodeDeadlineExceeded, connect.CodeCanceled:
		return http.StatusGatewayTimeout
	}
	return http.StatusInternalServerError
}
