package adminapi

import (
	"context"
	"net"

	"github.com/vtop-log/vtop/internal/base/inside"
)

// hooks are set before the client's first call.
type hooks struct {
	// Admit, unless it is nil, runs before each new connection. Its error becomes that of the call, which is not sent.
	Admit func(context.Context) error
}

// Inside is for vtop's own packages.
func (c *Client) Inside(inside.Key) *hooks { return &c.hooks }

// notAdmittedError is an error of hooks.Admit.
type notAdmittedError struct{ error }

func (c *Client) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.hooks.Admit != nil {
		if err := c.hooks.Admit(ctx); err != nil {
			return nil, notAdmittedError{err}
		}
	}
	return c.dialer.DialContext(ctx, network, addr)
}
