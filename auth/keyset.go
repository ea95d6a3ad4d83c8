package auth

import (
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/vtop-log/vtop/internal/base/input"
)

const (
	maxJWKSBytes = 1 << 20
	maxKeys      = 100
	minRSABits   = 2048
)

// keySet is a parsed JSON Web Key Set.
type keySet struct {
	// keys can verify a signature. skipped has the reason for each other key, which RFC 7517 asks to ignore.
	keys    []jose.JSONWebKey
	skipped []string
}

// parseJWKS fails if no key is usable, so that a provider's mistake does not replace the keys that work.
func parseJWKS(data []byte) (keySet, error) {
	var set struct{ Keys []json.RawMessage }
	switch text, err := input.Text("the key set", data); {
	case len(data) > maxJWKSBytes:
		return keySet{}, fmt.Errorf("the key set has more than %d bytes", maxJWKSBytes)
	case err != nil:
		return keySet{}, err
	case json.Unmarshal(text, &set) != nil || set.Keys == nil:
		return keySet{}, errors.New(`not a JSON Web Key Set: want an object with the list "keys"`)
	case len(set.Keys) > maxKeys:
		return keySet{}, fmt.Errorf("the key set has %d keys; the limit is %d", len(set.Keys), maxKeys)
	}
	var out keySet
	for i, raw := range set.Keys {
		if key, err := parseKey(raw); err != nil {
			out.skipped = append(out.skipped, fmt.Sprintf("key %d (id %.60q): %v", i+1, key.KeyID, err))
		} else {
			out.keys = append(out.keys, key)
		}
	}
	if len(out.keys) == 0 {
		want := fmt.Sprintf("no usable key: want a public key for RSA (%d bits or more), ECDSA or Ed25519", minRSABits)
		return keySet{}, errors.New(strings.Join(append([]string{want}, out.skipped...), "; "))
	}
	return out, nil
}

// toBase64URL accepts what providers really send: padding, and the standard alphabet. Kafka accepts both.
var toBase64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

// publicKey has the members of a key that verification needs. Without the others, the library cannot refuse a key for
// its certificate or thumbprint.
type publicKey struct {
	Type      string `json:"kty"`
	ID        string `json:"kid,omitempty"`
	Use       string `json:"use,omitempty"`
	Algorithm string `json:"alg,omitempty"`
	Curve     string `json:"crv,omitempty"`
	N         string `json:"n,omitempty"`
	E         string `json:"e,omitempty"`
	X         string `json:"x,omitempty"`
	Y         string `json:"y,omitempty"`
	// Private is only read. A published private key would let anyone sign tokens.
	Private string `json:"d,omitempty"`
}

// parseKey returns a key that can verify a signature. After an error, only its id is set.
func parseKey(raw []byte) (jose.JSONWebKey, error) {
	var p publicKey
	err := json.Unmarshal(raw, &p)
	named := jose.JSONWebKey{KeyID: p.ID}
	switch {
	case err != nil:
		return named, errors.New("want an object whose members are strings")
	case p.Private != "" || p.Type == "oct":
		return named, errors.New("it is a secret key, want a public one")
	case p.Use != "" && p.Use != "sig":
		return named, fmt.Errorf(`its use is %.20q, want "sig"`, p.Use)
	}
	for _, number := range []*string{&p.N, &p.E, &p.X, &p.Y} {
		*number = toBase64URL.Replace(*number)
	}
	clean, _ := json.Marshal(p) // it has only strings
	var key jose.JSONWebKey
	if err := key.UnmarshalJSON(clean); err != nil {
		return named, fmt.Errorf("%.200s", err)
	}
	if !key.IsPublic() || !key.Valid() {
		return named, errors.New("it is not a valid public key")
	}
	if rsaKey, isRSA := key.Key.(*rsa.PublicKey); isRSA && rsaKey.N.BitLen() < minRSABits {
		return named, fmt.Errorf("it has %d bits, want %d or more", rsaKey.N.BitLen(), minRSABits)
	}
	return key, nil
}
