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

	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// maxAnswer bounds an answer in bytes.
const maxAnswer = 256 << 20

// Client calls the admin port of one node. It returns the node's errors as *Error. An unreachable node causes
// CodeUnreachable, and a rejected certificate CodeCertificate. It is safe for concurrent use.
type Client struct {
	// Admit, if it is set before the first call, runs before each new connection. Its error becomes that of the call,
	// which is not sent.
	Admit func(context.Context) error

	endpoint, base string
	id             *tlsid.Identity
	dialer         net.Dialer
	alertTime      time.Duration
	http           *http.Client
}

// NewClient returns a client for the admin port at endpoint (host:port). With an identity it uses TLS, and accepts
// any node with a certificate from the identity's CA.
func NewClient(endpoint string, id *tlsid.Identity) *Client {
	c := &Client{endpoint: endpoint, base: "http://" + endpoint, id: id, dialer: net.Dialer{Timeout: 5 * time.Second},
		alertTime: alertTime}
	tr := &http.Transport{
		DialContext:         c.dial,
		MaxIdleConnsPerHost: 4,
		IdleConnTimeout:     30 * time.Second,
		TLSHandshakeTimeout: 5 * time.Second,
	}
	if id != nil {
		c.base = "https://" + endpoint
		tr.DialTLSContext = c.dialTLS
	}
	c.http = &http.Client{Transport: tr}
	return c
}

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// notAdmittedError is an error of Client.Admit.
type notAdmittedError struct{ error }

func (c *Client) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.Admit != nil {
		if err := c.Admit(ctx); err != nil {
			return nil, notAdmittedError{err}
		}
	}
	return c.dialer.DialContext(ctx, network, addr)
}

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

// read returns a complete response body.
func (c *Client) read(body io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(body, maxAnswer+1))
	if err != nil || len(data) > maxAnswer {
		return nil, Errorf(CodeUnreachable, "response from %s was cut off after %d bytes: %v", c.base, len(data), err)
	}
	return data, nil
}

// send sends a request. It returns the body of the response, which the caller must close, or the error that the
// response contains.
func (c *Client) send(ctx context.Context, method, path string, in any) (io.ReadCloser, error) {
	req, err := c.request(ctx, method, path, in)
	if err != nil {
		return nil, err
	}
	begin := waiting.ForChange
	if method == http.MethodGet {
		begin = waiting.For
	}
	ended := begin(ctx, fmt.Sprintf("a response from %s (%s %s)", c.endpoint, method, req.URL.Path))
	resp, err := c.http.Do(req)
	if ended(err == nil && resp.StatusCode < http.StatusInternalServerError); err != nil {
		return nil, c.unreachable(ctx, err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := c.read(resp.Body)
	if err != nil {
		return nil, err
	}
	e := new(Error)
	if err := json.Unmarshal(data, e); err != nil || e.Code == "" {
		return nil, Errorf(CodeUnreachable, "unexpected response from %s: %s", c.base, resp.Status).
			WithHint("check that this is the admin port of a vtopd, and whether it requires TLS")
	}
	return nil, e
}

func (c *Client) unreachable(ctx context.Context, err error) error {
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	if refused, ok := errors.AsType[notAdmittedError](err); ok {
		return refused.error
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
