package auth

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/go-hclog"
)

func TestKeySet_AcceptsTheFormsOfRealProviders(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, minRSABits)
	if err != nil {
		t.Fatal(err)
	}
	token := signingKey{jose.JSONWebKey{Key: private, KeyID: "a"}, jose.RS256}.sign(t, validClaims())
	set := func(modulus, more string) string {
		return fmt.Sprintf(`{"keys": [{"kty": "RSA", "kid": "a", "e": "AQAB", "n": %q%s}]}`, modulus, more)
	}
	n := private.N.Bytes()
	clean := base64.RawURLEncoding.EncodeToString(n)
	for name, text := range map[string]string{
		"padding":                set(base64.URLEncoding.EncodeToString(n), ""),
		"the standard alphabet":  set(base64.StdEncoding.EncodeToString(n), ""),
		"a leading zero":         set(base64.RawURLEncoding.EncodeToString(append([]byte{0}, n...)), ""),
		"an unusual thumbprint":  set(clean, `, "x5t": "NkE3RjI=", "x5c": ["not a certificate"]`),
		"with a byte order mark": "\ufeff" + set(clean, ""),
	} {
		tokens, err := NewTokens(keysAt(writeFile(t, filepath.Join(t.TempDir(), "keys"), []byte(text)), ""))
		if err == nil {
			_, err = present(t.Context(), tokens, token)
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestKeySet_RefusesAZeroByte(t *testing.T) {
	path := writeFile(t, filepath.Join(t.TempDir(), "keys"), []byte("{\x00}\x00"))
	_, err := NewTokens(keysAt(path, ""))
	if err == nil || !strings.Contains(err.Error(), path+": the key set has a zero") {
		t.Errorf("got %v", err)
	}
}

func TestKeySet_LogsSkippedKeysAndKeepsTheLastUsableOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const weak = `{"kty": "RSA", "kid": "weak", "n": "AQAB", "e": "AQAB"}`
		key := newKey(t, "a")
		tokens, path := fromFile(t, key)
		writeFile(t, path, bytes.Replace(key.jwks(), []byte("["), []byte("["+weak+","), 1))
		var log bytes.Buffer
		go tokens.Run(t.Context(), hclog.New(&hclog.LoggerOptions{Output: &log}))
		time.Sleep(3*reloadEvery + time.Second)
		synctest.Wait()
		if n := strings.Count(log.String(), "weak"); n != 1 || !strings.Contains(log.String(), "17 bits") {
			t.Errorf("the log names the skipped key %d times, want once, with the reason:\n%s", n, &log)
		}
		for _, unusable := range []string{`{"keys": []}`, `{"keys": [` + weak + `]}`} {
			writeFile(t, path, []byte(unusable))
			time.Sleep(reloadEvery)
			if _, err := present(t.Context(), tokens, key.sign(t, validClaims())); err != nil || tokens.ReloadErr() == nil {
				t.Errorf("after %s: the login gets %v, and the reload %v", unusable, err, tokens.ReloadErr())
			}
		}
	})
}
