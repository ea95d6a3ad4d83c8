package auth

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha3"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"math/big"
	"strings"

	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/fsm"
)

// plain handles the only message of PLAIN (RFC 4616). It checks the password against the user's SCRAM credentials.
func (e *Exchange) plain(ctx context.Context, message string) (_ string, id *Identity, err error) {
	parts := strings.SplitN(message, "\x00", 4)
	if len(parts) != 3 || parts[1] == "" || parts[2] == "" {
		return "", nil, failure("", "malformed PLAIN message: want a user name and a password")
	}
	authzID, name, password := parts[0], parts[1], parts[2]
	if authzID != "" && authzID != name {
		return "", nil, failure(name, wrongAuthzID)
	}
	fingerprint := func() uint64 { return e.fingerprint(name, password) }
	err = e.throttle.guessPassword(ctx, e.from, name, fingerprint, func() error {
		state, err := e.metadata()
		if err != nil {
			return err
		}
		for _, m := range credential.Mechanisms {
			c, correct := credentialOrDecoy(state, name, m), false
			if err := e.compute(ctx, func() { correct = c.Verifies(password) }); err != nil {
				return err
			}
			if correct {
				id, err = e.userIdentity(name, c)
				return err
			}
		}
		return failure(name, wrongPassword)
	})
	return "", id, err
}

// fingerprint identifies a password together with the user's current credentials. Its key is secret, so a client
// cannot make two passwords share one. Without metadata, the result matches no other.
func (a *Authenticator) fingerprint(name, password string) uint64 {
	mac := hmac.New(sha256.New, a.secret)
	if state, err := a.metadata(); err != nil {
		mac.Write([]byte(rand.Text()))
	} else {
		for _, m := range credential.Mechanisms {
			mac.Write(credentialOrDecoy(state, name, m).StoredKey)
		}
	}
	mac.Write([]byte(password))
	return binary.BigEndian.Uint64(mac.Sum(nil))
}

// userIdentity returns the identity of a user after the credential c has accepted the password. It refuses the login if
// c is a decoy, or has been replaced since the exchange began.
func (e *Exchange) userIdentity(name string, c credential.Credential) (*Identity, error) {
	state, err := e.metadata()
	if err != nil {
		return nil, err
	}
	principal, err := principalOf(name)
	id := &Identity{Principal: principal, user: name, verifier: c}
	if err != nil || id.Revoked(state.Access()) {
		return nil, failure(name, wrongPassword)
	}
	return id, nil
}

func stored(access *fsm.Access, name string, m credential.Mechanism) (credential.Credential, bool) {
	if user, ok := access.User(name); ok {
		return user.Credential(m)
	}
	return credential.Credential{}, false
}

// credentialOrDecoy returns a user's credential. If it does not exist, the result is a decoy that accepts no password.
// SCRAM shows the salt and the iterations to every client, so a decoy must look real: it is the same on every node and
// in every attempt, and it resembles the credential of an existing user.
func credentialOrDecoy(state *fsm.State, name string, m credential.Mechanism) credential.Credential {
	model, cluster := modelCredential(state.Access(), m), state.Cluster()
	seed := fmt.Appendf(nil, "decoy salt %s %d %s %s", cluster.ID, cluster.CreatedAt, m, name)
	noKey := make([]byte, m.Hash()().Size()) // no known value has this hash
	decoy := credential.Credential{Mechanism: m, Iterations: model.Iterations, StoredKey: noKey, ServerKey: noKey,
		Salt: saltLike(model.Salt, sha3.SumSHAKE256(seed, credential.MaxSalt))}
	if c, ok := stored(state.Access(), name, m); ok { // last, so that both cases take the same time
		return c
	}
	return decoy
}

// modelCredential returns the first credential of a mechanism among the first few users, or else the defaults.
func modelCredential(access *fsm.Access, m credential.Mechanism) credential.Credential {
	left := 32
	for user := range access.Users() {
		if c, ok := user.Credential(m); ok {
			return c
		}
		if left--; left == 0 {
			break
		}
	}
	return credential.Credential{Iterations: credential.MinIterations, Salt: bytes.Repeat([]byte("A"), 26)}
}

// saltLike turns random bytes into a salt with the same format as model. Each tool that creates users has its own
// format.
func saltLike(model, random []byte) []byte {
	only := func(alphabet string) bool { return len(bytes.Trim(model, alphabet)) == 0 }
	switch {
	case only("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"): // vtopctl
		return base32.StdEncoding.AppendEncode(nil, random)[:len(model)]
	case only("0123456789abcdefghijklmnopqrstuvwxyz"): // Kafka's Java tools: 130 bits in base 36
		n := new(big.Int).SetBytes(random[:17])
		return n.Rsh(n, 17*8-130).Append(nil, 36)
	}
	return random[:len(model)]
}
