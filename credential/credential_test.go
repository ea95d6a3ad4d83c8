package credential

import (
	"crypto/pbkdf2"
	"errors"
	"fmt"
	"reflect"
	"testing"
)

// Kafka's admin clients and vtopctl must arrive at the same keys for one password.
func TestCredential_SameFromPasswordAndSaltedPassword(t *testing.T) {
	const password = "pässword\u00ad" // normalization would remove the last character
	for _, m := range Mechanisms {
		made, err := New(m, password)
		if err != nil || made.Check() != nil {
			t.Fatalf("%s: %v, %v", m, err, made.Check())
		}
		salted, err := pbkdf2.Key(m.Hash(), password, made.Salt, int(made.Iterations), m.Hash()().Size())
		if err != nil {
			t.Fatal(err)
		}
		sent, err := FromSaltedPassword(m, salted, made.Salt, made.Iterations)
		if err != nil || !reflect.DeepEqual(sent, made) {
			t.Errorf("%s: the keys differ (error %v)", m, err)
		}
		if !sent.Verifies(password) || sent.Verifies("pässword") || sent.Verifies("") {
			t.Errorf("%s: want only the right password to be verified", m)
		}
	}
}

func TestFromSaltedPassword_RefusesBadInput(t *testing.T) {
	for name, tc := range map[string]struct {
		m            Mechanism
		salted, salt int
		iterations   int32
	}{
		"an unknown mechanism":         {3, 32, 8, 4096},
		"too few iterations":           {SHA256, 32, 8, 4095},
		"too many iterations":          {SHA256, 32, 8, 16385},
		"no salt":                      {SHA256, 32, 0, 4096},
		"a huge salt":                  {SHA256, 32, MaxSalt + 1, 4096},
		"the length of the other hash": {SHA512, 32, 8, 4096},
	} {
		_, err := FromSaltedPassword(tc.m, make([]byte, tc.salted), make([]byte, tc.salt), tc.iterations)
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v, want %v", name, err, ErrInvalid)
		}
	}
}

func TestCredential_PrintsNoSecret(t *testing.T) {
	c, _ := New(SHA512, "secret")
	if got, want := fmt.Sprintf("%+v", c), "SCRAM-SHA-512 (4096 iterations)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
