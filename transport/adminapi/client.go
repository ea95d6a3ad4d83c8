package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/vtop-log/vtop/transport/tlsid"
)

// maxAnswer bounds an answer in bytes.
const maxAnswer = 256 << 20

// Client calls the admin port of one node. It returns the node's errors as *Error. An unreachable node causes
// CodeUnreachable, and a rejected certificate CodeCertificate. It is safe for concurrent use.
type Client struct {
	endpoint, base string
	id             *tlsid.Identity
	dialer         net.Dialer
	alertTime      time.Duration
	http           *http.Client
	// long has no timeout; it is used for streamed responses.
	long *http.Client
}

// NewClient returns a client for the admin port at endpoint (host:port). With an identity it uses TLS, and accepts
// any node with a certificate from the identity's CA.
func NewClient(endpoint string, id *tlsid.Identity) *Client {
	c := &Client{endpoint: endpoint, base: "http://" + endpoint, id: id, dialer: net.Dialer{Timeout: 5 * time.Second},
		alertTime: alertTime}
	tr := &http.Transport{
		DialContext:         c.dialer.DialContext,
		MaxIdleConnsPerHost: 4,
		IdleConnTimeout:     30 * time.Second,
		TLSHandshakeTimeout: 5 * time.Second,
	}
	if id != nil {
		c.base = "https://" + endpoint
		tr.DialTLSContext = c.dialTLS
	}
	c.http = &http.Client{Transport: tr, Timeout: maxCallTime + 5*time.Second}
	c.long = &http.Client{Transport: tr}
	return c
}

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func (c *Client) request(ctx context.Context, method, path string, in any) (*http.Request, error) {
	var body io.Reader
	path, hasBody := address(path, in)
	if hasBody {
		data, err := json.Marshal(in)
		if err != nil {
			return nil, fmt.Errorf("encode request: %w", err)
		}
		body = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, body)
	if err != nil {
		return nil, Errorf(CodeInvalid, "endpoint %s: %v", c.base, err).
			WithHint("an endpoint is HOST:PORT of a node's admin port")
	}
	if hasBody {
		req.Header.Set("Content-Type", "application/json")
	}
	return req, nil
}

// read returns the complete response body, or the error that the response contains.
func (c *Client) read(resp *http.Response, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	if err != nil || int64(len(data)) > limit {
		return nil, Errorf(CodeUnreachable, "response from %s was cut off after %d bytes: %v", c.base, len(data), err)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, c.refusal(resp, data)
	}
	return data, nil
}

// open posts a request and returns the streamed response body, which the caller must close.
func (c *Client) open(ctx context.Context, path string, in any) (io.ReadCloser, error) {
	req, err := c.request(ctx, http.MethodPost, path, in)
	if err != nil {
		return nil, err
	}
	resp, err := c.long.Do(req)
	if err != nil {
		return nil, c.unreachable(ctx, err)
	}
	if resp.StatusCode != http.StatusOK {
		_, err = c.read(resp, maxBody)
		return nil, errors.Join(err, resp.Body.Close())
	}
	return resp.Body, nil
}

func (c *Client) unreachable(ctx context.Context, err error) error {
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return fmt.Errorf("call to %s: %w", c.base, err)
	}
	if e := c.certificate(ctx, err); e != nil {
		return e
	}
	return Errorf(CodeUnreachable, "no answer from %s: %v", c.base, err).
		WithHint("is vtopd running there? Set --endpoint or VTOPCTL_ENDPOINT to a node's admin port, and --tls-* if it " +
			"uses TLS")
}

func (c *Client) refusal(resp *http.Response, data []byte) error {
	e := new(Error)
	if err := json.Unmarshal(data, e); err != nil || e.Code == "" {
		return Errorf(CodeUnreachable, "unexpected response from %s: %s", c.base, resp.Status).
			WithHint("check that this is the admin port of a vtopd, and whether it requires TLS")
	}
	return e
}
