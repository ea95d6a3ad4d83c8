package clientflags

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/term"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/service/imports"
)

const (
	mechanismScram512 = "SCRAM-SHA-512"
	mechanismScram256 = "SCRAM-SHA-256"
	mechanismPlain    = "PLAIN"
	mechanismOAuth    = "OAUTHBEARER"
	// Secrets have variables but no flags, because other users of the machine can read the arguments of a process.
	passwordVariable = "VTOPCTL_KAFKA_PASSWORD"
	tokenVariable    = "VTOPCTL_KAFKA_TOKEN"
)

// Mechanisms are the values of --kafka-sasl-mechanism.
var Mechanisms = []string{mechanismScram512, mechanismScram256, mechanismPlain, mechanismOAuth}

// Kafka holds the flags that say how to connect to the Kafka ports.
type Kafka struct {
	Bootstrap                     []string
	TLS                           bool
	User, PasswordFile, Mechanism string
	// NoPrompt makes a missing password an error on a terminal too.
	NoPrompt bool
	Flags    pflag.FlagSet

	ca, cert, key, tokenFile string
	getenv                   func(string) string
}

// Bind defines the flags, and returns them.
func (k *Kafka) Bind() *pflag.FlagSet {
	f := &k.Flags
	k.getenv = os.Getenv
	f.Var(input.WordsFlag(&k.Bootstrap), "bootstrap", "Kafka addresses (default: those that the nodes advertise)")
	f.BoolVar(&k.TLS, "kafka-tls", false, "use TLS for Kafka connections, with the system's CA certificates")
	f.StringVar(&k.ca, "kafka-tls-ca", "",
		"use TLS for Kafka connections, and verify the nodes with these CA certificates")
	f.StringVar(&k.cert, "kafka-tls-cert", "", "client certificate for the Kafka ports")
	f.StringVar(&k.key, "kafka-tls-key", "", "key of --kafka-tls-cert")
	f.StringVar(&k.User, "kafka-user", "", "log in to the Kafka ports as this user")
	f.StringVar(&k.PasswordFile, "kafka-password-file", "", "file with the password of --kafka-user")
	f.StringVar(&k.tokenFile, "kafka-token-file", "", "log in to the Kafka ports with the OAuth token in this file")
	f.Var(input.TextFlag(&k.Mechanism), "kafka-sasl-mechanism",
		strings.Join(Mechanisms, ", ")+" (default: one that the nodes offer)")
	return f
}

// LoginFlags returns those of the bound flags that make up the login.
func (k *Kafka) LoginFlags() *pflag.FlagSet {
	login := new(pflag.FlagSet)
	for _, name := range []string{"kafka-user", "kafka-password-file", "kafka-token-file", "kafka-sasl-mechanism"} {
		login.AddFlag(k.Flags.Lookup(name))
	}
	return login
}

func (k *Kafka) readVariables() error {
	err := setFromVariables(&k.Flags, k.getenv)
	for i := 0; err == nil && i < len(k.Bootstrap); i++ {
		if k.Bootstrap[i], err = input.Address(k.Bootstrap[i], "9092"); err != nil {
			err = fmt.Errorf("--bootstrap: %w", err)
		}
	}
	return err
}

// ClientOptions returns the TLS configuration and the login.
func (k *Kafka) ClientOptions(cmd *cobra.Command) (options []kgo.Opt, _ error) {
	k.getenv = Environment(cmd.Context())
	if err := k.readVariables(); err != nil {
		return nil, err
	}
	if k.cert != "" && k.ca == "" && !k.TLS {
		return nil, errors.New("--kafka-tls-ca is needed with --kafka-tls-cert, or --kafka-tls for the " +
			"system's CA certificates")
	}
	if k.TLS = k.TLS || k.ca+k.cert+k.key != ""; k.TLS {
		cfg, err := clientTLS("kafka", k.ca, k.cert, k.key)
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(cfg))
	}
	login, err := k.login(cmd)
	return append(options, login...), err
}

// LoginOptions returns only the login, for a caller that knows the addresses and the TLS configuration. It ignores the
// variables of those.
func (k *Kafka) LoginOptions(cmd *cobra.Command) ([]kgo.Opt, error) {
	if err := setFromVariables(k.LoginFlags(), k.getenv); err != nil {
		return nil, err
	}
	return k.login(cmd)
}

// UserAndPassword returns the login with a password, if the flags or the variables name a user.
func (k *Kafka) UserAndPassword(cmd *cobra.Command) (user, password string, _ error) {
	k.getenv = Environment(cmd.Context())
	if err := setFromVariables(k.LoginFlags(), k.getenv); err != nil || k.User == "" {
		return "", "", err
	}
	password, err := k.password(cmd)
	return k.User, password, err
}

func (k *Kafka) login(cmd *cobra.Command) ([]kgo.Opt, error) {
	offered, err := k.mechanisms(cmd)
	if len(offered) == 0 {
		return nil, err
	}
	return []kgo.Opt{kgo.SASL(offered...)}, err
}

// mechanisms returns the SASL mechanisms to try.
func (k *Kafka) mechanisms(cmd *cobra.Command) ([]sasl.Mechanism, error) {
	hasToken := k.hasToken()
	if known, err := input.Choice(k.Mechanism, Mechanisms...); err == nil {
		k.Mechanism = known
	} else if k.Mechanism != "" && (k.User != "" || hasToken) {
		return nil, fmt.Errorf("--kafka-sasl-mechanism: %w", err)
	}
	switch {
	case k.Mechanism == mechanismOAuth && !hasToken:
		return nil, fmt.Errorf("%s needs --kafka-token-file or %s", mechanismOAuth, tokenVariable)
	case k.UsesToken():
		_, err := k.token(cmd.Context())
		return []sasl.Mechanism{oauth.Oauth(k.token)}, err
	case k.User == "" && k.PasswordFile != "":
		return nil, errors.New("--kafka-user and --kafka-password-file go together")
	case k.User == "" && k.Mechanism != "":
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: --kafka-sasl-mechanism has no effect without --kafka-user")
		return nil, nil
	case k.User == "":
		return nil, nil
	}
	password, err := k.password(cmd)
	if err != nil {
		return nil, err
	}
	return imports.WithPassword(k.User, password, k.Mechanism, k.TLS), nil
}

func (k *Kafka) hasToken() bool { return k.tokenFile != "" || k.getenv(tokenVariable) != "" }

// UsesToken reports whether the login is a token, and not a password.
func (k *Kafka) UsesToken() bool {
	return k.Mechanism == mechanismOAuth ||
		k.Mechanism == "" && k.hasToken() && (k.User == "" || k.Flags.Changed("kafka-token-file"))
}

// token reads the file for each login, so that a renewed token is used.
func (k *Kafka) token(context.Context) (oauth.Auth, error) {
	text, from := []byte(k.getenv(tokenVariable)), tokenVariable
	if k.tokenFile != "" {
		var err error
		if text, err = input.ReadText(k.tokenFile); err != nil {
			return oauth.Auth{}, fmt.Errorf("--kafka-token-file: %w", err)
		}
		from = k.tokenFile
	}
	token, err := bearerToken(text, from)
	return oauth.Auth{Token: token}, err
}

// password prompts on the process's terminal, because standard input may have the records.
func (k *Kafka) password(cmd *cobra.Command) (string, error) {
	if k.PasswordFile != "" {
		return ReadPasswordFile(cmd, "kafka-password-file", k.PasswordFile)
	}
	if password := k.getenv(passwordVariable); password != "" {
		return password, nil
	}
	missing := fmt.Errorf("--kafka-user needs a password: add --kafka-password-file FILE or set %s", passwordVariable)
	if out, ok := cmd.ErrOrStderr().(*os.File); k.NoPrompt || !ok || !term.IsTerminal(int(out.Fd())) {
		return "", missing
	}
	tty, err := os.Open("/dev/tty")
	if err != nil {
		return "", missing
	}
	defer func() { _ = tty.Close() }()
	fd := int(tty.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", missing
	}
	defer func() { _ = term.Restore(fd, state) }() // after Ctrl-C, the echo is still off
	fmt.Fprintf(cmd.ErrOrStderr(), "Password of %s: ", k.User)
	defer fmt.Fprintln(cmd.ErrOrStderr())
	return ReadInput(cmd, func() ([]byte, error) { return term.ReadPassword(fd) })
}

// UserName returns "" if a token or a certificate has the name.
func (k *Kafka) UserName() string {
	if k.User+k.cert+k.tokenFile+k.getenv(tokenVariable) == "" {
		return "ANONYMOUS"
	}
	return k.User
}

// ConnectionHint says what to check if no Kafka port responds.
func (k *Kafka) ConnectionHint() string {
	hint := "check that vtopd listens there"
	if k.TLS {
		hint += ", with TLS"
	} else {
		hint += "; a port with TLS needs --kafka-tls-ca or --kafka-tls"
	}
	if k.User+k.tokenFile+k.cert == "" {
		hint += "; a port that requires a login needs --kafka-user, --kafka-token-file or --kafka-tls-cert"
	}
	return hint + "; --bootstrap selects another listener"
}
