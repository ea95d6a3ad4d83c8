package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/vtop-log/vtop/internal/base/input"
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
		if file == "" {
			if keys, ok := keysOf(variable); ok {
				return keys, nil
			}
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
		return keys, nil
	}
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
	keys = Keys{input.Clean(value("AWS_ACCESS_KEY_ID")), input.Clean(value("AWS_SECRET_ACCESS_KEY")),
		input.Clean(value("AWS_SESSION_TOKEN"))}
	return keys, keys.ID != "" && keys.Secret != ""
}

// keyLine matches a line of AWS's credentials file or of a file of variables, with an optional comment.
var keyLine = regexp.MustCompile(`(?i)^(?:export\s+)?(aws_\w+)[\s\pZ]*[=:]\s*("[^"]*"|'[^']*'|.*?)(?:\s+[#;].*)?$`)

// profileLine matches the heading of a profile, in AWS's credentials file or in its config file.
var profileLine = regexp.MustCompile(`^\[\s*(?:profile\s+)?(.*?)\s*\]\s*(?:[#;].*)?$`)

// parseKeys reads a file. If that was given to vtop, the profile counts only if it has several sets of keys. So a
// variable that is meant for another program does not take a node's keys away. Errors never quote a value.
func parseKeys(text, profile string, given bool) (Keys, error) {
	sections, current := map[string][]string{}, ""
	var all, names []string
	for line := range strings.Lines(text) {
		line = input.Trim(line)
		if m := profileLine.FindStringSubmatch(line); m != nil {
			current, names = input.Clean(m[1]), append(names, input.Clean(m[1]))
		}
		all, sections[current] = append(all, line), append(sections[current], line)
	}
	keys, err := keysIn(all)
	if len(names) == 0 || given && !errors.Is(err, errTwoValues) {
		return keys, err
	}
	profile = cmp.Or(profile, "default")
	if sections[profile] == nil {
		return Keys{}, fmt.Errorf("it has no profile %q: set AWS_PROFILE to one of %q, or use a file with one profile",
			profile, names)
	}
	if keys, err = keysIn(sections[profile]); err != nil {
		return Keys{}, fmt.Errorf("profile %q: %w", profile, err)
	}
	return keys, nil
}

var errTwoValues = errors.New("has two values: want one for each profile")

// keysIn reads lines with one set of keys.
func keysIn(lines []string) (Keys, error) {
	values := map[string]string{}
	for _, line := range lines {
		if m := keyLine.FindStringSubmatch(line); m != nil {
			name := strings.ToUpper(m[1])
			if old, twice := values[name]; twice && old != m[2] {
				return Keys{}, fmt.Errorf("%s %w", m[1], errTwoValues)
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
