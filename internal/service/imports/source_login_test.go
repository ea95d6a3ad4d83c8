package imports

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const user = "user = \"copier\"\npassword = \"s3cret\"\n"

func TestIn_FilesAsPeopleSaveThem(t *testing.T) {
	for text, want := range map[string]string{
		user: "plaintext SCRAM-SHA-512 SCRAM-SHA-256.",
		"\ufeff" + strings.ReplaceAll(user+"tls = true\n", "\n", "\r\n"): "tls SCRAM-SHA-512 SCRAM-SHA-256 PLAIN.",
		user + "SASL_Mechanism = “plain”":                                "plaintext PLAIN.",
		`tls = "yes"`:                                                    "tls.",
		"":                                                               "is empty",
		"security.protocol=SASL_SSL":                                     "Kafka's properties",
		"password = s3cret":                                              "needs quotes",
		"password = 1e3":                                                 "needs quotes",
		`username = "a"`:                                                 `unknown setting "username"`,
		`password = "s3cret"`:                                            "both user and password",
		user + `sasl-mechanism = "GSSAPI"`:                               "sasl-mechanism:",
		"tls = false\ntls-ca = 'ca.pem'":                                 "tls is false",
		"tls = true\nTLS_Host_Check = 'Common-Name'":                     "tls common-name.",
		"tls = true\ntls-host-check = 'off'":                             "needs tls-ca",
		"tls = true\ntls-host-check = 'cn'":                              "common-name",
		"tls-host-check = 'common-name'":                                 "needs TLS",
		"tls-cert = 'a.pem'":                                             "go together",
		"tls-ca = 'ca.pem'":                                              "/ca.pem",
	} {
		if got := describe(t, text, 0o600); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	if got := describe(t, user, 0o644); !strings.Contains(got, "chmod o-rwx") {
		t.Errorf("a public password gives %q", got)
	}
}

func describe(t *testing.T, text string, mode os.FileMode) string {
	path := filepath.Join(t.TempDir(), "old.toml")
	if err := errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
	login, err := LoginsIn(filepath.Dir(path))("old")
	if err != nil {
		return err.Error()
	}
	out := map[bool]string{true: "tls", false: "plaintext"}[login.TLS != nil]
	out = strings.TrimSpace(out + " " + string(login.HostCheck))
	for _, m := range login.SASL {
		out += " " + m.Name()
	}
	return out + "."
}

func FuzzParseLogin(f *testing.F) {
	f.Add([]byte(user + "tls = true"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if _, err := parseLogin("old.toml", text); err != nil && !strings.HasPrefix(err.Error(), "old.toml") {
			t.Errorf("the error does not name the file: %v", err)
		}
	})
}
