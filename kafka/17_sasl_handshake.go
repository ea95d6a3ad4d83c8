package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/auth"
)

// SaslHandshake: v0-1
//
//   - Chooses the mechanism. After v1 the client sends SaslAuthenticate requests. After v0 it sends the bare SASL
//     messages, each with only its length in front.
//   - A mechanism that is not offered gets UNSUPPORTED_SASL_MECHANISM and the list. The client may try another one.
//     Without TLS, PLAIN and OAUTHBEARER are not offered unless Logins.SecretsWithoutTLS is set.
//   - On a connection that has logged in with SASL, v1 with the same mechanism starts a re-authentication (KIP-368).
//   - A port without SASL returns ILLEGAL_SASL_STATE, as Kafka does.
//   - The reader runs this handler: see login.go.

func runSASLHandshake(c *call, req *kmsg.SASLHandshakeRequest, resp *kmsg.SASLHandshakeResponse) {
	conn, m := c.frame.conn, auth.Mechanism(req.Mechanism)
	l, offered := &conn.login, conn.port.Logins.offered(conn.login.secure)
	for _, name := range offered {
		resp.SupportedMechanisms = append(resp.SupportedMechanisms, string(name))
	}
	if len(conn.port.Logins.Mechanisms) == 0 {
		resp.ErrorCode, _ = c.adminAnswer(errNoSASL)
		return
	}
	var err error
	switch {
	case l.exchange != nil:
		err = l.fail(c.frame, kerr.IllegalSaslState, "sent SaslHandshake during a SASL exchange")
	case l.done && (m != l.mechanism || l.mechanism == "" || req.Version == 0):
		err = l.fail(c.frame, kerr.IllegalSaslState,
			"only a client that logged in with SASL can log in again, with SaslHandshake v1 and the same mechanism")
	case !slices.Contains(offered, m):
		l.expectSASL = true
		reason := fmt.Sprintf("mechanism %.30q is not enabled: use one of %s", m, offered)
		if slices.Contains(conn.port.Logins.Mechanisms, m) {
			reason = fmt.Sprintf("mechanism %s needs TLS, because it sends a secret", m)
		}
		l.reportFailure(c.frame.api.name, &auth.Failure{Reason: reason})
		err = refuse(kerr.UnsupportedSaslMechanism, reason)
	default:
		l.expectSASL, l.mechanism, l.bare = true, m, req.Version == 0
		l.exchange = c.server.logins.sasl.BeginWith(m, conn.session.client.Host, conn.port.Logins.Tokens)
	}
	resp.ErrorCode, _ = c.adminAnswer(err)
}

var errNoSASL = refuse(kerr.IllegalSaslState,
	"SASL is not enabled on this node: connect without it, or start vtopd with --kafka-sasl-mechanisms")
