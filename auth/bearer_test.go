package auth

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/hashicorp/go-hclog"
)

type signingKey struct {
	jose.JSONWebKey
	algorithm jose.SignatureAlgorithm
}

func newKey(t testing.TB, id string) signingKey {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return signingKey{jose.JSONWebKey{Key: private, KeyID: id}, jose.EdDSA}
}

func (k signingKey) sign(t testing.TB, claims map[string]any) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: k.algorithm, Key: k.JSONWebKey}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (k signingKey) jwks() []byte {
	text, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{k.Public()}})
	return text
}

func validClaims() map[string]any {
	return map[string]any{"iss": "idp", "aud": []string{"other", "vtop"}, "sub": "ann",
		"exp": time.Now().Add(time.Hour).Unix()}
}

func keysAt(jwks, ca string) TokenConfig {
	return TokenConfig{JWKS: jwks, CA: ca, Issuer: "idp", Audiences: []string{"vtop"}, PrincipalClaim: "sub"}
}

func writeFile(t testing.TB, path string, text []byte) string {
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func fromFile(t testing.TB, k signingKey) (*Tokens, string) {
	path := writeFile(t, filepath.Join(t.TempDir(), "jwks.json"), k.jwks())
	tokens, err := NewTokens(keysAt(path, ""))
	if err != nil {
		t.Fatal(err)
	}
	return tokens, path
}

func present(ctx context.Context, tokens *Tokens, token string) (*Identity, error) {
	message := "n,,\x01auth=Bearer " + token + "\x01\x01"
	_, id, err := New(nil, tokens).Begin(OAuthBearer, someAddress).Step(ctx, []byte(message))
	return id, err
}

func TestBearer_RefusesInvalidTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newKey(t, "a")
		tokens, _ := fromFile(t, key)
		with := func(claim string, value any) string {
			claims := validClaims()
			if claims[claim] = value; value == nil {
				delete(claims, claim)
			}
			return key.sign(t, claims)
		}
		valid := with("aud", "vtop")
		if id, err := present(t.Context(), tokens, valid); err != nil || id.Principal != "User:ann" || id.Expires.IsZero() {
			t.Fatalf("a valid token: got %+v, %v", id, err)
		}
		public := key.Public().Key.(ed25519.PublicKey)
		publicAsSecret := signingKey{jose.JSONWebKey{Key: []byte(public), KeyID: "a"}, jose.HS256}
		unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(valid, ".")[1] + "."
		for _, tc := range [][2]string{
			{with("iss", "evil"), "issuer"}, {with("iss", nil), "issuer"},
			{with("aud", "other"), "audience"}, {with("aud", nil), "audience"},
			{with("exp", time.Now().Unix()), "expired"}, {with("exp", nil), "no expiry"}, {with("exp", "x"), "malformed"},
			{with("nbf", time.Now().Add(time.Hour).Unix()), "not valid before"},
			{with("sub", nil), "no string"}, {with("sub", "*"), "reserved"}, {with("sub", "ANONYMOUS"), "reserved"},
			{with("sub", "a\nb"), "control characters"},
			{newKey(t, "a").sign(t, validClaims()), "no key"},
			{publicAsSecret.sign(t, validClaims()), "not a JWT"}, {unsigned, "not a JWT"},
		} {
			if _, err := present(t.Context(), tokens, tc[0]); !isFailure(err) || !strings.Contains(err.Error(), tc[1]) {
				t.Errorf("got %v, want a failure with %q", err, tc[1])
			}
		}
	})
}

func TestTokens_Rotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := newKey(t, "a"), newKey(t, "b"), newKey(t, "c")
		tokens, path := fromFile(t, a)
		go tokens.Run(t.Context(), hclog.NewNullLogger())
		synctest.Wait()
		try := func(k signingKey) error {
			_, err := present(t.Context(), tokens, k.sign(t, validClaims()))
			return err
		}
		writeFile(t, path, b.jwks())
		if cached, added, removed := try(a), try(b), try(a); cached != nil || added != nil || !isFailure(removed) {
			t.Errorf("a cached key: %v; a new key: %v; a removed key: %v", cached, added, removed)
		}
		writeFile(t, path, []byte("broken"))
		if unknown, cached := try(c), try(b); unknown == nil || isFailure(unknown) || cached != nil {
			t.Errorf("while the keys cannot be loaded, an unknown key gets %v and a cached one %v", unknown, cached)
		}
		writeFile(t, path, c.jwks())
		time.Sleep(reloadEvery)
		if err := try(b); !isFailure(err) {
			t.Errorf("a key that was removed without any login: %v", err)
		}
	})
}

// A provider with a single key may omit the key id.
func TestTokens_RotationWithoutKeyIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, current := newKey(t, ""), newKey(t, "")
		tokens, path := fromFile(t, old)
		go tokens.Run(t.Context(), hclog.NewNullLogger())
		synctest.Wait()
		writeFile(t, path, current.jwks())
		if _, err := present(t.Context(), tokens, current.sign(t, validClaims())); err != nil {
			t.Errorf("the new key: %v", err)
		}
		if _, err := present(t.Context(), tokens, old.sign(t, validClaims())); !isFailure(err) {
			t.Errorf("the removed key: got %v, want a refusal", err)
		}
	})
}

func TestTokens_URLMustBeTrusted(t *testing.T) {
	key := newKey(t, "a")
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(key.jwks()) }))
	defer server.Close()
	ca := writeFile(t, filepath.Join(t.TempDir(), "ca.pem"),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	for file, trusted := range map[string]bool{ca: true, "": false} {
		tokens, err := NewTokens(keysAt(server.URL, file))
		if err != nil {
			t.Fatal(err)
		}
		if set, err := tokens.keys.load(t.Context()); (len(set.keys) == 1) != trusted {
			t.Errorf("CA %q: got %d keys, %v", file, len(set.keys), err)
		}
	}
	if _, err := NewTokens(keysAt("http://idp.example.com/keys", "")); err == nil {
		t.Error("plain HTTP was accepted")
	}
}

func FuzzJWKS(f *testing.F) {
	f.Add(newKey(f, "a").jwks())
	f.Add([]byte(`{"keys":[{"kty":"oct","k":"c2VjcmV0"},{"kty":"RSA","n":"AQAB","e":"AQAB"},{"kty":"EC"}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		set, _ := parseJWKS(text)
		for _, k := range set.keys {
			if _, secret := k.Key.([]byte); secret {
				t.Fatal("accepted a symmetric key")
			}
		}
	})
}
