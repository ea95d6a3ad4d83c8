package storm

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"crypto/subtle"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Login is a user of SCRAM-SHA-512. Its clients derive their key from the password only once. A library does that for
// each connection, which for thousands of them would take the processors that the nodes need. Without a user, the
// clients use only TLS.
type Login struct {
	TLS            *tls.Config
	User, Password string

	once   sync.Once
	salted []byte
	err    error
}

// logIn starts TLS on a new connection, and logs in.
func (c *client) logIn(addr string) (err error) {
	config := c.Login.TLS.Clone()
	if config.ServerName, _, err = net.SplitHostPort(addr); err != nil {
		return err
	}
	if c.conn = tls.Client(c.conn, config); c.Login.User == "" {
		return nil
	}
	if _, err := ask(c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-512"},
		func(r *kmsg.SASLHandshakeResponse) int16 { return r.ErrorCode }); err != nil {
		return err
	}
	first := "n=" + c.Login.User + ",r=" + rand.Text()
	challenge, err := c.authenticate("n,," + first)
	if err != nil {
		return err
	}
	final, err := c.Login.prove(first, challenge)
	if err == nil {
		_, err = c.authenticate(final)
	}
	return err
}

func (c *client) authenticate(message string) (answer string, _ error) {
	resp, err := ask(c, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(message)},
		func(r *kmsg.SASLAuthenticateResponse) int16 { return r.ErrorCode })
	return string(resp.SASLAuthBytes), err
}

// prove returns the client's final message, as RFC 5802 defines it.
func (l *Login) prove(first, challenge string) (string, error) {
	var nonce, salt string
	var iterations int
	if _, err := fmt.Sscanf(strings.ReplaceAll(challenge, ",", " "), "r=%s s=%s i=%d", &nonce, &salt,
		&iterations); err != nil {
		return "", fmt.Errorf("the challenge %q: %w", challenge, err)
	}
	l.once.Do(func() {
		var raw []byte
		if raw, l.err = base64.StdEncoding.DecodeString(salt); l.err == nil {
			l.salted, l.err = pbkdf2.Key(sha512.New, l.Password, raw, iterations, sha512.Size)
		}
	})
	final := "c=biws,r=" + nonce
	key := sign(l.salted, "Client Key")
	stored := sha512.Sum512(key)
	subtle.XORBytes(key, key, sign(stored[:], first+","+challenge+","+final))
	return final + ",p=" + base64.StdEncoding.EncodeToString(key), l.err
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha512.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
