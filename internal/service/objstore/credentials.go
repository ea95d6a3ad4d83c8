package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/vtop-log/vtop/internal/base/input"
)

// Keys sign the requests to a bucket. Token is set only for temporary ones.
type Keys struct {
	ID, Secret, Token string
	// These are from their profile. vtop ignores an endpoint and a role there, which may explain a failure.
	profile, region          string
	namesEndpoint, namesRole bool
}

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

// Access returns the options for the settings --store-credentials and --store-identity, and for the variables of the
// process. It makes no request.
func Access(file string, identity bool, variable func(name string) string) (opt Options, err error) {
	opt.Variable = variable
	switch {
	case !identity:
		opt.Credentials = CredentialsFrom(file, variable)
	case file != "":
		err = errors.New("--store-identity and --store-credentials exclude each other: remove one")
	default:
		opt.Identity, err = NewIdentity(variable)
	}
	return opt, err
}

// CredentialsFrom reads the file that CredentialsFile selects, for each request. Without one, it uses the variables
// with the keys. It never asks for the machine's identity.
func CredentialsFrom(file string, variable func(name string) string) Credentials {
	given, file := file != "", CredentialsFile(file, variable)
	return func() (Keys, error) {
		switch keys, ok := keysOf(variable); {
		case given:
		case ok:
			return withConfig(keys, variable)
		case keys.ID+keys.Secret != "" && file != "":
			return Keys{}, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set: set both, or neither")
		case file == "":
			return Keys{}, errors.New("a bucket needs credentials: give --store-credentials or --store-identity, or set " +
				"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
		}
		text, err := input.ReadText(file)
		if err != nil {
			return Keys{}, fmt.Errorf("read the store's credentials: %w", err)
		}
		keys, err := parseKeys(string(text), profileOf(variable), given)
		if err != nil {
			return Keys{}, fmt.Errorf("the store's credentials in %s: %w", file, err)
		}
		return withConfig(keys, variable)
	}
}

// withConfig adds the profile in AWS's config file, where its tools save the region. As for the keys, a variable must
// ask for that file. It has only a guess, so it may be missing.
func withConfig(keys Keys, variable func(name string) string) (Keys, error) {
	file := variable("AWS_CONFIG_FILE")
	if home := variable("HOME"); file == "" && home != "" && profileOf(variable) != "" {
		file = filepath.Join(home, ".aws", "config")
	}
	where := "the file with the keys"
	if file != "" && keys.region == "" {
		text, err := input.ReadText(input.Path(file))
		if errors.Is(err, input.ErrZeroByte) {
			return Keys{}, err
		}
		_, profiles := splitProfiles(string(text))
		keys, where = keys.with(profiles[cmp.Or(keys.profile, profileOf(variable), defaultProfile)]), file
	}
	if keys.region != "" && !regionName.MatchString(keys.region) { // it may be a misplaced secret
		return Keys{}, fmt.Errorf("invalid region in %s: want a name such as eu-west-1, or remove the line", where)
	}
	return keys, nil
}

// CredentialsFile returns the given file. If that is empty and the variables have no keys either, it returns AWS's
// file, but only if a variable asks for that.
func CredentialsFile(given string, variable func(name string) string) string {
	if _, ok := keysOf(variable); ok || given != "" {
		return given
	}
	if file := variable("AWS_SHARED_CREDENTIALS_FILE"); file != "" {
		return input.Path(file)
	}
	if home := variable("HOME"); home != "" && profileOf(variable) != "" {
		return filepath.Join(home, ".aws", "credentials")
	}
	return ""
}

func profileOf(variable func(name string) string) string {
	return cmp.Or(input.Clean(variable("AWS_PROFILE")), input.Clean(variable("AWS_DEFAULT_PROFILE")))
}

func keysOf(value func(name string) string) (keys Keys, ok bool) {
	keys = Keys{ID: input.Clean(value("AWS_ACCESS_KEY_ID")), Secret: input.Clean(value("AWS_SECRET_ACCESS_KEY")),
		Token: input.Clean(value("AWS_SESSION_TOKEN"))}
	return keys, keys.ID != "" && keys.Secret != ""
}
