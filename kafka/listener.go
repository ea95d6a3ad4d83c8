package kafka

import (
	"slices"

	"github.com/vtop-log/vtop/auth"
)

// Listener has the settings in which the ports of one server may differ. All ports share the limits, the quotas and
// the count of wrong passwords.
//
// Listeners are matched by position: a client of a node's second listener is sent to the second listener of every other
// node. A node that has no such listener counts as down for that client, as in Kafka.
type Listener struct {
	// TLS is nil for plaintext.
	TLS    *TLS
	Logins Logins
}

// AdmitsAnonymous reports whether a client without a login or a certificate is served, as acl.Anonymous.
func (l Listener) AdmitsAnonymous() bool {
	if len(l.Logins.Mechanisms) > 0 || l.TLS != nil && l.TLS.clients == ClientAuthRequire {
		return l.Logins.AllowAnonymous
	}
	return true
}

// identifiesClients reports whether clients can log in, with SASL or a certificate.
func (l Listener) identifiesClients() bool {
	return len(l.Logins.Mechanisms) > 0 || l.TLS != nil && l.TLS.clients != ClientAuthNone
}

// AdmitsAnonymous is Listener.AdmitsAnonymous for the first listener.
func (c *Config) AdmitsAnonymous() bool { return c.listeners()[0].AdmitsAnonymous() }

// identifiesClients reports whether clients can log in on any listener.
func (c *Config) identifiesClients() bool {
	return slices.ContainsFunc(c.listeners(), Listener.identifiesClients)
}

// listeners returns all listeners in order.
func (c *Config) listeners() []Listener {
	return append([]Listener{{c.TLS, c.Logins}}, c.MoreListeners...)
}

// certificates returns the TLS settings of the listeners that have some.
func (c *Config) certificates() (all []*TLS) {
	for _, l := range c.listeners() {
		if l.TLS != nil {
			all = append(all, l.TLS)
		}
	}
	return all
}

// tokens returns each token verifier of the listeners once.
func (c *Config) tokens() (all []*auth.Tokens) {
	for _, l := range c.listeners() {
		if t := l.Logins.Tokens; t != nil && !slices.Contains(all, t) {
			all = append(all, t)
		}
	}
	return all
}

// port is the listener on which a connection arrived.
type port struct {
	Listener
	position int
}
