package storm

import (
	"context"
	"crypto/tls"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// hashing lets one client at a time derive its key from the password. Thousands of them would keep every other client
// in this process from the processors.
var hashing sync.Mutex

// logIn starts TLS on a new connection, and logs in.
func (c *client) logIn(ctx context.Context, addr string) (err error) {
	config := c.TLS.Clone()
	if config.ServerName, _, err = net.SplitHostPort(addr); err != nil {
		return err
	}
	c.conn = tls.Client(c.conn, config)
	if _, err := ask(c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: c.SASL.Name()},
		func(r *kmsg.SASLHandshakeResponse) int16 { return r.ErrorCode }); err != nil {
		return err
	}
	session, message, err := c.SASL.Authenticate(ctx, addr)
	for done := false; err == nil && !done; {
		var resp *kmsg.SASLAuthenticateResponse
		if resp, err = ask(c, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message},
			func(r *kmsg.SASLAuthenticateResponse) int16 { return r.ErrorCode }); err == nil {
			hashing.Lock()
			done, message, err = session.Challenge(resp.SASLAuthBytes)
			hashing.Unlock()
		}
	}
	return err
}
