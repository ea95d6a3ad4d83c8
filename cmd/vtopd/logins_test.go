package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/auth"
)

func TestLogins_Settings(t *testing.T) {
	c, err := loadArgs(t, map[string]string{"VTOP_SUPER_USERS": "User:admin; User:CN=ops,O=Example"},
		"--kafka-sasl-mechanisms", "scram-sha-512,SCRAM-SHA-512")
	if err != nil {
		t.Fatal(err)
	}
	all, err := c.LoadListeners()
	if err != nil {
		t.Fatal(err)
	}
	if c := all[0]; c.Kafka.AdmitsAnonymous() ||
		!slices.Equal(c.Kafka.SuperUsers, []string{"User:admin", "User:CN=ops,O=Example"}) ||
		!slices.Equal(c.Kafka.Logins.Mechanisms, []auth.Mechanism{auth.ScramSHA512}) {
		t.Errorf("got %+v", c.Kafka)
	}
}

func TestLogins_RefusedSettings(t *testing.T) {
	const secure = "--kafka-tls-cert x --kafka-tls-key x "
	for args, want := range map[string]string{
		"--kafka-sasl-mechanisms GSSAPI":               "want SCRAM-SHA-256",
		"--kafka-sasl-mechanisms PLAIN":                "needs TLS",
		secure + "--kafka-sasl-mechanisms OAUTHBEARER": "needs --oauth-jwks",
		"--oauth-issuer x":                             "no effect",
		"--kafka-principal-rules DEFAULT":              "no effect",
		"--kafka-principal-rules RULE:x":               "want DEFAULT",
		"--kafka-max-reauth 5ms":                       "1s or more",
		"--super-users admin":                          "want User:NAME",
		"--super-users User:a,User:b":                  "semicolons",
		secure + "--kafka-tls-ca x --kafka-client-auth require --kafka-allow-plaintext": "contradicts",
	} {
		if _, err := loadArgs(t, nil, strings.Fields(args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestSecrets_MustNotBeOpenToAllUsers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(`gossip-key = "MDEyMzQ1Njc4OWFiY2RlZg=="`), 0o600); err != nil {
		t.Fatal(err)
	}
	for mode, refused := range map[os.FileMode]bool{0o640: false, 0o644: true} {
		if err := os.Chmod(file, mode); err != nil {
			t.Fatal(err)
		}
		for _, flag := range []string{"--config", "--tls-key", "--kafka-tls-key"} {
			_, err := loadArgs(t, nil, flag, file)
			if got := err != nil && strings.Contains(err.Error(), "chmod o-rwx"); got != refused {
				t.Errorf("%s with mode %o: got %v", flag, mode, err)
			}
		}
	}
}
