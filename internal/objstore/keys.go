package objstore

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// Keys are the credentials for a bucket. Token is set only for temporary ones.
type Keys struct{ ID, Secret, Token string }

// Format implements fmt.Formatter, so that no log line can print the keys.
func (Keys) Format(f fmt.State, _ rune) { fmt.Fprint(f, "[keys]") }

// KeysFrom returns the keys in the usual variables of AWS.
func KeysFrom(variable func(name string) string) Keys {
	return Keys{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"), variable("AWS_SESSION_TOKEN")}
}

// CurrentKeys returns the keys for the next request. No other source is ever asked, such as a machine's identity.
func (o Options) CurrentKeys() (Keys, error) {
	if o.CredentialsFile == "" {
		if o.Keys.ID == "" || o.Keys.Secret == "" {
			return Keys{}, errors.New("the store needs credentials: give --store-credentials, or set AWS_ACCESS_KEY_ID " +
				"and AWS_SECRET_ACCESS_KEY")
		}
		return o.Keys, nil
	}
	text, err := os.ReadFile(o.CredentialsFile)
	if err != nil {
		return Keys{}, fmt.Errorf("read the store's credentials: %w", err)
	}
	values := map[string]string{}
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		name, value, _ := strings.Cut(line, "=")
		name = strings.ToUpper(strings.TrimSpace(name))
		if values[name] != "" && name == "AWS_ACCESS_KEY_ID" {
			return Keys{}, fmt.Errorf("%s has several profiles: want one", o.CredentialsFile)
		}
		values[name] = strings.Trim(value, " \t\r\n\"'")
	}
	keys := KeysFrom(func(name string) string { return values[name] })
	if keys.ID == "" || keys.Secret == "" {
		return Keys{}, fmt.Errorf("%s: want the lines aws_access_key_id=ID and aws_secret_access_key=SECRET",
			o.CredentialsFile)
	}
	return keys, nil
}
