package objstore

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/vtop-log/vtop/internal/input"
)

// Keys sign the requests to a bucket. Token is set only for temporary ones.
type Keys struct{ ID, Secret, Token string }

// Format implements fmt.Formatter, so that no log line can print the keys.
func (Keys) Format(f fmt.State, _ rune) { fmt.Fprint(f, "[keys]") }

// hide removes the secrets from a server's message, which may quote the request.
func (k Keys) hide(message string) string {
	for _, secret := range []string{k.Secret, k.Token} {
		if secret != "" {
			message = strings.ReplaceAll(message, secret, "(hidden)")
		}
	}
	return message
}

// Credentials returns the keys for the next request.
type Credentials func() (Keys, error)

// CredentialsFrom reads a file for each request. Without a file, it uses the usual variables of AWS. No other source is
// ever asked, such as a machine's identity.
func CredentialsFrom(file string, variable func(name string) string) Credentials {
	return func() (Keys, error) {
		if file == "" {
			if keys, ok := keysOf(variable); ok {
				return keys, nil
			}
			return Keys{}, errors.New("a bucket needs credentials: give --store-credentials, or set AWS_ACCESS_KEY_ID " +
				"and AWS_SECRET_ACCESS_KEY")
		}
		text, err := input.ReadText(file)
		if err != nil {
			return Keys{}, fmt.Errorf("read the store's credentials: %w", err)
		}
		keys, err := parseKeys(string(text))
		if err != nil {
			return Keys{}, fmt.Errorf("the store's credentials in %s: %w", file, err)
		}
		return keys, nil
	}
}

func keysOf(value func(name string) string) (keys Keys, ok bool) {
	keys = Keys{input.Clean(value("AWS_ACCESS_KEY_ID")), input.Clean(value("AWS_SECRET_ACCESS_KEY")),
		input.Clean(value("AWS_SESSION_TOKEN"))}
	return keys, keys.ID != "" && keys.Secret != ""
}

// keyLine matches a line of AWS's credentials file or of a file of variables, with an optional comment.
var keyLine = regexp.MustCompile(`(?i)^(?:export\s+)?(aws_\w+)[\s\pZ]*[=:]\s*("[^"]*"|'[^']*'|.*?)(?:\s+[#;].*)?$`)

// parseKeys reads a file with one set of keys. Its errors never quote a value.
func parseKeys(text string) (Keys, error) {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		if m := keyLine.FindStringSubmatch(input.Trim(line)); m != nil {
			name := strings.ToUpper(m[1])
			if old, twice := values[name]; twice && old != m[2] {
				return Keys{}, fmt.Errorf("%s has two values: want a file with one profile", m[1])
			}
			values[name] = m[2]
		}
	}
	keys, ok := keysOf(func(name string) string { return values[name] })
	if !ok {
		return Keys{}, errors.New("want the lines aws_access_key_id=ID and aws_secret_access_key=SECRET")
	}
	return keys, nil
}
