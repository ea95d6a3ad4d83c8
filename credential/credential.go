// Package credential derives the values that vtop stores instead of a password: the SCRAM keys of RFC 5802. They can
// verify a password or a SCRAM proof, but a client cannot log in with them.
package credential

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/xdg-go/scram"
)

// Mechanism is a variant of SCRAM, numbered as in the Kafka protocol.
type Mechanism int8

// The mechanisms.
const (
	SHA256 Mechanism = 1
	SHA512 Mechanism = 2
)

// Mechanisms lists all mechanisms.
var Mechanisms = []Mechanism{SHA256, SHA512}

// String returns the SASL name.
func (m Mechanism) String() string {
	switch m {
	case SHA256:
		return "SCRAM-SHA-256"
	case SHA512:
		return "SCRAM-SHA-512"
	}
	return fmt.Sprintf("SCRAM mechanism %d", int8(m))
}

// Hash returns the mechanism's hash function, or nil if the mechanism is unknown.
func (m Mechanism) Hash() scram.HashGeneratorFcn {
	switch m {
	case SHA256:
		return scram.SHA256
	case SHA512:
		return scram.SHA512
	}
	return nil
}

const (
	// MinIterations and MaxIterations are Kafka's limits. Kafka's tools use MinIterations by default, and so does New.
	MinIterations = 4096
	MaxIterations = 16384
	// MaxSalt is the maximum length of a salt in bytes.
	MaxSalt = 256
)

// ErrInvalid means that a credential is malformed. The error never contains a salt or a key.
var ErrInvalid = errors.New("invalid SCRAM credential")

// Credential verifies one password with one mechanism. Treat it as a secret: it allows guessing the password offline.
type Credential struct {
	// Mechanism is 1 for SCRAM-SHA-256, or 2 for SCRAM-SHA-512.
	Mechanism Mechanism `cbor:"1,keyasint,omitempty" json:"mechanism"`
	// Iterations is from MinIterations to MaxIterations.
	Iterations int32 `cbor:"2,keyasint,omitempty" json:"iterations"`
	// Salt, StoredKey and ServerKey are those of RFC 5802.
	Salt      []byte `cbor:"3,keyasint,omitempty" json:"salt"`
	StoredKey []byte `cbor:"4,keyasint,omitempty" json:"stored_key"`
	ServerKey []byte `cbor:"5,keyasint,omitempty" json:"server_key"`
}

// New returns the credential of a password, with a random salt.
func New(m Mechanism, password string) (Credential, error) {
	return derive(m, password, []byte(rand.Text()), MinIterations)
}

// derive uses the bytes of the password as they are. Kafka's clients do the same, although the RFC normalizes them.
func derive(m Mechanism, password string, salt []byte, iterations int32) (Credential, error) {
	if err := checkFactors(m, salt, iterations); err != nil {
		return Credential{}, err
	}
	client, err := m.Hash().NewClientUnprepped("", password, "")
	if err != nil {
		return Credential{}, err
	}
	keys, err := client.GetStoredCredentialsWithError(scram.KeyFactors{Salt: string(salt), Iters: int(iterations)})
	return Credential{m, iterations, salt, keys.StoredKey, keys.ServerKey}, err
}

// FromSaltedPassword returns the credential for the value that Kafka's admin clients send. That value would be enough
// to log in, so it must not be stored. The result does not alias the arguments.
func FromSaltedPassword(m Mechanism, salted, salt []byte, iterations int32) (Credential, error) {
	if err := checkFactors(m, salt, iterations); err != nil {
		return Credential{}, err
	}
	stored := m.Hash()()
	if len(salted) != stored.Size() {
		return Credential{}, fmt.Errorf("%w: the salted password has %d bytes, want %d", ErrInvalid, len(salted),
			stored.Size())
	}
	key := func(label string) []byte { // RFC 5802, section 3
		mac := hmac.New(m.Hash(), salted)
		mac.Write([]byte(label))
		return mac.Sum(nil)
	}
	stored.Write(key("Client Key"))
	return Credential{m, iterations, bytes.Clone(salt), stored.Sum(nil), key("Server Key")}, nil
}

func checkFactors(m Mechanism, salt []byte, iterations int32) error {
	switch {
	case m.Hash() == nil:
		return fmt.Errorf("%w: unknown %s: want %s or %s", ErrInvalid, m, SHA256, SHA512)
	case iterations < MinIterations || iterations > MaxIterations:
		return fmt.Errorf("%w: %d iterations: want %d to %d", ErrInvalid, iterations, MinIterations, MaxIterations)
	case len(salt) == 0 || len(salt) > MaxSalt:
		return fmt.Errorf("%w: the salt has %d bytes, want 1 to %d", ErrInvalid, len(salt), MaxSalt)
	}
	return nil
}

// Check returns ErrInvalid unless the credential may be stored.
func (c Credential) Check() error {
	if err := checkFactors(c.Mechanism, c.Salt, c.Iterations); err != nil {
		return err
	}
	if size := c.Mechanism.Hash()().Size(); len(c.StoredKey) != size || len(c.ServerKey) != size {
		return fmt.Errorf("%w: the keys have %d and %d bytes, want %d", ErrInvalid, len(c.StoredKey), len(c.ServerKey),
			size)
	}
	return nil
}

// Verifies reports whether this is the credential of the password. It takes about a millisecond, and compares in
// constant time.
func (c Credential) Verifies(password string) bool {
	given, err := derive(c.Mechanism, password, c.Salt, c.Iterations)
	return err == nil && hmac.Equal(given.StoredKey, c.StoredKey)
}

// String describes the credential without its salt and keys, so that they cannot reach a log by mistake.
func (c Credential) String() string {
	return fmt.Sprintf("%s (%d iterations)", c.Mechanism, c.Iterations)
}
