package transport

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// silence is how long a source may send nothing before the transfer fails.
const silence = bodyTimeout

// Fetched is the result of a segment request.
type Fetched struct {
	// Bytes is the number of bytes that arrived, starting at the requested offset. It can be more than 0 even with an
	// error.
	Bytes int
	// Size is the size of the whole segment at the source; 0 if an error came before its response.
	Size int64
	// Pressure is the load that the source reports, 0 to 100, or PressureUnknown.
	Pressure int
}

// FetchRange reads len(buf) bytes of a sealed segment, from off, into buf. The caller must verify them (I9). After an
// error, the first Fetched.Bytes bytes of buf are usable, and the caller can request the rest from this or another
// node. The error is ErrCut if the connection broke, vtop.ErrTimeout if the source sent nothing for half a minute, or
// the error that the source returned. A response with another root hash, size or range than requested is refused with
// ErrWrongRoot or ErrInvalid. No memory is allocated for what the source claims to have. Each node gets at most 8
// requests at a time, on their own connections; further ones wait.
func (c *Client) FetchRange(ctx context.Context, to Target, seg SegmentRef, off int64, buf []byte) (Fetched, error) {
	var out Fetched
	if off < 0 || len(buf) == 0 || off > MaxSegmentSize {
		return out, refusef(ErrInvalid, "cannot read %d bytes at offset %d of segment %d", len(buf), off, seg.Base)
	}
	err := c.fetch(ctx, to, seg, false, fmt.Sprintf("bytes=%d-%d", off, off+int64(len(buf))-1),
		func(resp *http.Response, body io.Reader) error {
			at, n, size, err := contentRange(resp.Header.Get("Content-Range"))
			if err != nil {
				return err
			}
			if at != off || n != int64(len(buf)) || resp.ContentLength != n || seg.Size != 0 && size != seg.Size {
				return refusef(ErrInvalid,
					"got %d bytes at offset %d (content length %d) of a segment of %d bytes, expected %d bytes at offset %d of %d", n,
					at, resp.ContentLength, size, len(buf), off, seg.Size)
			}
			out.Size, out.Pressure = size, pressureOf(resp.Header)
			out.Bytes, err = io.ReadFull(body, buf)
			return err
		})
	return out, err
}

// FetchManifest reads the encoded manifest of a segment, of at most limit bytes. The caller decodes it and compares
// its root hash with the catalogue's (I9). Memory grows with the data that arrives. The errors are those of
// FetchRange.
func (c *Client) FetchManifest(ctx context.Context, to Target, seg SegmentRef, limit int) ([]byte, error) {
	var out bytes.Buffer
	err := c.fetch(ctx, to, seg, true, "", func(resp *http.Response, body io.Reader) error {
		want := resp.ContentLength
		if want < 1 || want > int64(limit) {
			return refusef(ErrInvalid, "manifest has %d bytes: must be 1 to %d", want, limit)
		}
		n, err := out.ReadFrom(body)
		if err == nil && n != want {
			err = io.ErrUnexpectedEOF
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// fetch makes one segment request, checks the response and passes it to take.
func (c *Client) fetch(ctx context.Context, to Target, seg SegmentRef, manifest bool, span string,
	take func(*http.Response, io.Reader) error) error {
	what := fmt.Sprintf("segment %d of range %s from %s", seg.Base, seg.Range, to)
	if err := seg.check(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, targetKey{}, to))
	defer cancel(nil)
	watch := time.AfterFunc(c.silence, func() {
		cancel(fmt.Errorf("%w: the source sent nothing for %s", vtop.ErrTimeout, c.silence))
	})
	defer watch.Stop()
	path, query := seg.url(manifest)
	req := (&http.Request{
		Method: http.MethodGet, Header: http.Header{}, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		URL: &url.URL{Scheme: c.scheme(), Path: path, RawQuery: query},
	}).WithContext(ctx)
	want := http.StatusOK
	if span != "" {
		req.Header.Set("Range", span)
		want = http.StatusPartialContent
	}
	resp, err := c.segments.Do(req)
	if err != nil {
		return fmt.Errorf("%s: %w", what, fetchError(ctx, err))
	}
	err = checkSegment(resp, seg, want)
	if err == nil {
		err = take(resp, &watched{resp.Body, watch, c.silence})
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", what, fetchError(ctx, err))
		cancel(nil) // the response may be incomplete, so the connection cannot be reused
	}
	_ = resp.Body.Close() // everything needed was read
	return err
}

// checkSegment checks that a response belongs to the requested segment. If the request was refused, it returns the
// reason.
func checkSegment(resp *http.Response, seg SegmentRef, want int) error {
	if resp.StatusCode != want {
		return segmentRefusal(resp)
	}
	if tag := `"` + hex.EncodeToString(seg.Root[:]) + `"`; resp.Header.Get("ETag") != tag {
		return refusef(ErrWrongRoot, "response has the ETag %.80q, expected %s", resp.Header.Get("ETag"), tag)
	}
	return nil
}

func segmentRefusal(resp *http.Response) error {
	if resp.Header.Get("Content-Type") != errorType {
		return refusef(ErrInvalid, "unexpected response %.80q: check that the other side is vtopd", resp.Status)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxError+1))
	if err != nil {
		return err
	}
	return decodeRefusal(body, resp.Status)
}

// decodeRefusal decodes the body of a refused segment request. It always returns an error.
func decodeRefusal(body []byte, status string) error {
	detail := new(peerpb.ErrorDetail)
	if len(body) > maxError || proto.Unmarshal(body, detail) != nil || detail.GetCode() == peerpb.Code_CODE_UNSPECIFIED {
		return refusef(ErrInvalid, "response %.80q has a reason of %d bytes that cannot be decoded", status, len(body))
	}
	return errorOfDetail(detail)
}

// fetchError converts the error of a failed segment request to one that callers can check with errors.Is.
func fetchError(ctx context.Context, err error) error {
	var peer *PeerError
	switch {
	case errors.As(err, &peer) || errors.Is(err, ErrUnreachable):
		return err
	case ctx.Err() == nil:
		if refused := certificateRefused(err); refused != nil {
			return refused
		}
		return fmt.Errorf("%w: %w", ErrCut, err)
	case errors.Is(context.Cause(ctx), vtop.ErrTimeout):
		return context.Cause(ctx) // the source sent nothing, or the caller's context has timed out
	case errors.Is(err, ctx.Err()):
		return err
	}
	return fmt.Errorf("%w: %w", ctx.Err(), err)
}

// watched restarts the timer whenever data arrives.
type watched struct {
	io.Reader
	watch   *time.Timer
	silence time.Duration
}

// Read implements io.Reader.
func (w *watched) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if n > 0 {
		w.watch.Reset(w.silence)
	}
	return n, err
}

func pressureOf(h http.Header) int {
	n, err := strconv.Atoi(h.Get(headerPressure))
	if err != nil || n < 0 || n > 100 {
		return PressureUnknown
	}
	return n
}
