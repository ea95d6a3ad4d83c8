package imports

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
)

// DefaultLoginDir is the default of --import-logins.
const DefaultLoginDir = "/etc/vtop/import-logins"

const loginSuffix = ".toml"

// LoginsIn returns the logins of a directory. Requests name only a file in it, so they cannot make a node send any
// other file to an address of their choice.
func LoginsIn(dir string) Logins {
	return func(name string) (Login, error) {
		if input.CheckTopic(name, false) != nil {
			return Login{}, fmt.Errorf("want the name of a file in %s, without a directory", dir)
		}
		return ReadLogin(filepath.Join(dir, strings.TrimSuffix(name, loginSuffix)+loginSuffix))
	}
}

// loginFile has the settings of a login.
type loginFile struct{ tls, ca, cert, key, hostCheck, user, password, mechanism string }

// ReadLogin reads a login. An error never has the password.
func ReadLogin(path string) (login Login, _ error) {
	text, err := input.ReadText(path)
	if err != nil {
		return login, err
	}
	f, err := parseLogin(path, text)
	if err == nil && f.password != "" {
		err = configfile.CheckPrivate(path, "a password")
	}
	if err != nil {
		return login, err
	}
	digest := sha256.New()
	digest.Write(text)
	for _, named := range []*string{&f.ca, &f.cert, &f.key} {
		if *named = input.Path(*named); *named != "" && !filepath.IsAbs(*named) {
			*named = filepath.Join(filepath.Dir(path), *named)
		}
		if info, err := os.Stat(*named); err == nil { // tlsConfig reports an error
			fmt.Fprint(digest, info.Size(), info.ModTime().UnixNano())
		}
	}
	digest.Sum(login.Digest[:0])
	if login.TLS, err = f.tlsConfig(); err == nil {
		login.SASL, err = f.mechanisms(login.TLS != nil)
	}
	if err == nil {
		login.HostCheck, err = f.checkOfHosts(login.TLS != nil)
	}
	if err != nil {
		return login, fmt.Errorf("%s: %w", path, err)
	}
	return login, nil
}

func parseLogin(path string, text []byte) (f loginFile, _ error) {
	fields := map[string]*string{"tls": &f.tls, "tls-ca": &f.ca, "tls-cert": &f.cert, "tls-key": &f.key, "user": &f.user,
		"tls-host-check": &f.hostCheck, "password": &f.password, "sasl-mechanism": &f.mechanism}
	known := strings.Join(slices.Sorted(maps.Keys(fields)), ", ")
	if strings.Contains(string(text), "security.protocol=") {
		return f, fmt.Errorf("%s has Kafka's properties: want TOML with the settings %s", path, known)
	}
	values, _, err := configfile.DecodeTOML(path, text)
	if err != nil {
		return f, err
	}
	if len(values) == 0 { // also while an editor saves it
		return f, fmt.Errorf("%s is empty: want some of the settings %s", path, known)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		field := fields[strings.ReplaceAll(strings.ToLower(name), "_", "-")]
		if _, isText := values[name].(string); field == nil {
			return f, fmt.Errorf("%s: unknown setting %q: want %s", path, name, known)
		} else if !isText && field != &f.tls {
			return f, fmt.Errorf("%s: the value of %s needs quotes", path, name)
		}
		*field = fmt.Sprint(values[name])
	}
	return f, nil
}

func (f loginFile) tlsConfig() (*tls.Config, error) {
	hasFiles := f.ca+f.cert+f.key != ""
	switch on, err := input.Bool(cmp.Or(f.tls, fmt.Sprint(hasFiles))); {
	case err != nil:
		return nil, fmt.Errorf("tls: %w", err)
	case !on && hasFiles:
		return nil, errors.New("tls is false, but certificates are set: remove one or the other")
	case !on:
		return nil, nil
	case (f.cert == "") != (f.key == ""):
		return nil, errors.New("tls-cert and tls-key go together")
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.ca != "" {
		var err error
		if cfg.RootCAs, err = input.ReadAuthorities(f.ca); err != nil {
			return nil, fmt.Errorf("tls-ca: %w", err)
		}
	}
	if f.cert != "" {
		pair, err := input.ReadKeyPair(f.cert, f.key)
		if err = cmp.Or(err, configfile.CheckPrivate(f.key, "a private key")); err != nil {
			return nil, fmt.Errorf("tls-cert: %w", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

func (f loginFile) checkOfHosts(hasTLS bool) (HostCheck, error) {
	if f.hostCheck == "" {
		return "", nil
	}
	chosen, err := input.Choice(f.hostCheck, string(StrictHost), string(CommonName), string(AnyHost))
	switch check := HostCheck(chosen); {
	case err != nil:
		return "", fmt.Errorf("tls-host-check: %w", err)
	case !hasTLS:
		return "", errors.New("tls-host-check needs TLS: set tls-ca, or tls = true")
	case check == AnyHost && f.ca == "":
		return "", errors.New(`tls-host-check = "off" needs tls-ca, or anyone's public certificate would be accepted`)
	default:
		return check, nil
	}
}

func (f loginFile) mechanisms(hasTLS bool) (_ []sasl.Mechanism, err error) {
	if f.user+f.password+f.mechanism == "" {
		return nil, nil
	}
	if f.user == "" || f.password == "" {
		return nil, errors.New("a login with SASL needs both user and password")
	}
	if f.mechanism != "" {
		if f.mechanism, err = input.Choice(f.mechanism, "SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"); err != nil {
			return nil, fmt.Errorf("sasl-mechanism: %w", err)
		}
	}
	return WithPassword(f.user, f.password, f.mechanism, hasTLS), nil
}

// WithPassword returns the SASL mechanisms to try: the one with that name or, without a name, all that are safe. PLAIN
// sends the password itself, so without TLS it must be asked for.
func WithPassword(user, password, name string, hasTLS bool) (out []sasl.Mechanism) {
	keys, open := scram.Auth{User: user, Pass: password}, plain.Auth{User: user, Pass: password}.AsMechanism()
	for _, m := range []sasl.Mechanism{keys.AsSha512Mechanism(), keys.AsSha256Mechanism(), open} {
		if m.Name() == name || name == "" && (hasTLS || m.Name() != open.Name()) {
			out = append(out, m)
		}
	}
	return out
}
