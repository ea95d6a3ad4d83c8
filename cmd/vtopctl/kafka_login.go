package main

import (
	"cmp"
	"context"
	"crypto/tls"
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

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	clientID          = "vtopctl"
	mechanismScram512 = "SCRAM-SHA-512"
	mechanismScram256 = "SCRAM-SHA-256"
	mechanismPlain    = "PLAIN"
	mechanismOAuth    = "OAUTHBEARER"
	// Secrets have variables but no flags, because other users of the machine can read the arguments of a process.
	passwordVariable = "VTOPCTL_KAFKA_PASSWORD"
	tokenVariable    = "VTOPCTL_KAFKA_TOKEN"
)

var mechanisms = []string{mechanismScram512, mechanismScram256, mechanismPlain, mechanismOAuth}

const kafkaLoginHelp = `The command is a Kafka client, so the ACLs of its login apply. Without --bootstrap, it asks the admin
port (--endpoint) for the Kafka addresses. These variables set the defaults of the corresponding flags:
  VTOPCTL_BOOTSTRAP, VTOPCTL_KAFKA_TLS, VTOPCTL_KAFKA_TLS_CA, VTOPCTL_KAFKA_TLS_CERT, VTOPCTL_KAFKA_TLS_KEY,
  VTOPCTL_KAFKA_USER, VTOPCTL_KAFKA_PASSWORD_FILE, VTOPCTL_KAFKA_TOKEN_FILE, VTOPCTL_KAFKA_SASL_MECHANISM
Instead of a file, you can set VTOPCTL_KAFKA_PASSWORD or VTOPCTL_KAFKA_TOKEN. On a terminal, it asks for the password.`

// kafkaLogin holds the flags that say how to connect to the Kafka ports.
type kafkaLogin struct {
	bootstrap                                []string
	tls                                      bool
	ca, cert, key                            string
	user, passwordFile, tokenFile, mechanism string
	flags                                    pflag.FlagSet
}

// bind adds the flags to those of cmd and its subcommands.
func (k *kafkaLogin) bind(cmd *cobra.Command) {
	f := &k.flags
	f.Var(input.WordsFlag(&k.bootstrap), "bootstrap", "Kafka addresses (default: those that the nodes advertise)")
	f.BoolVar(&k.tls, "kafka-tls", false, "use TLS for Kafka connections, with the system's CA certificates")
	f.StringVar(&k.ca, "kafka-tls-ca", "",
		"use TLS for Kafka connections, and verify the nodes with these CA certificates")
	f.StringVar(&k.cert, "kafka-tls-cert", "", "client certificate for the Kafka ports")
	f.StringVar(&k.key, "kafka-tls-key", "", "key of --kafka-tls-cert")
	f.StringVar(&k.user, "kafka-user", "", "log in to the Kafka ports as this user")
	f.StringVar(&k.passwordFile, "kafka-password-file", "", "file with the password of --kafka-user")
	f.StringVar(&k.tokenFile, "kafka-token-file", "", "log in to the Kafka ports with the OAuth token in this file")
	f.Var(input.TextFlag(&k.mechanism), "kafka-sasl-mechanism",
		strings.Join(mechanisms, ", ")+" (default: one that the nodes offer)")
	cmd.PersistentFlags().AddFlagSet(f)
	completeWords(cmd, "kafka-sasl-mechanism", mechanisms...)
}

// setFromVariables sets each flag that was not given from its variable.
func setFromVariables(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		value := input.Clean(os.Getenv(variableFor(f.Name)))
		if f.Changed || value == "" {
			return
		}
		if f.Value.Type() == "bool" {
			if on, err := input.Bool(value); err == nil {
				value = fmt.Sprint(on)
			}
		}
		if setErr := f.Value.Set(value); setErr != nil {
			err = usagef("%s: %w", variableFor(f.Name), setErr)
		}
	})
	return err
}

func (k *kafkaLogin) readVariables() error {
	err := setFromVariables(&k.flags)
	for i := 0; err == nil && i < len(k.bootstrap); i++ {
		if k.bootstrap[i], err = input.Address(k.bootstrap[i], "9092"); err != nil {
			err = usagef("--bootstrap: %w", err)
		}
	}
	return err
}

// clientOptions returns the TLS configuration and the login.
func (k *kafkaLogin) clientOptions(cmd *cobra.Command) (options []kgo.Opt, _ error) {
	if err := k.readVariables(); err != nil {
		return nil, err
	}
	if k.cert != "" && k.ca == "" && !k.tls {
		return nil, usagef("--kafka-tls-ca is needed with --kafka-tls-cert, or --kafka-tls for the system's CA certificates")
	}
	if k.tls = k.tls || k.ca+k.cert+k.key != ""; k.tls {
		cfg, err := clientTLS("kafka", k.ca, k.cert, k.key)
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(cfg))
	}
	offered, err := k.mechanisms(cmd)
	if len(offered) > 0 {
		options = append(options, kgo.SASL(offered...))
	}
	return options, err
}

// clientTLS reads the files of the flags PREFIX-tls-ca, PREFIX-tls-cert and PREFIX-tls-key.
func clientTLS(prefix, ca, cert, key string) (*tls.Config, error) {
	if (cert == "") != (key == "") {
		return nil, usagef("--%s-tls-cert and --%[1]s-tls-key go together", prefix)
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		var err error
		if cfg.RootCAs, err = input.ReadAuthorities(input.Path(ca)); err != nil {
			return nil, usagef("--%s-tls-ca: %w", prefix, err)
		}
	}
	if cert != "" {
		pair, err := input.ReadKeyPair(input.Path(cert), input.Path(key))
		if err != nil {
			return nil, usagef("--%s-tls-cert: %w", prefix, err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

// mechanisms returns the SASL mechanisms to try.
func (k *kafkaLogin) mechanisms(cmd *cobra.Command) ([]sasl.Mechanism, error) {
	hasToken := k.tokenFile != "" || os.Getenv(tokenVariable) != ""
	if known, err := input.Choice(k.mechanism, mechanisms...); err == nil {
		k.mechanism = known
	} else if k.mechanism != "" && (k.user != "" || hasToken) {
		return nil, usagef("--kafka-sasl-mechanism: %w", err)
	}
	switch {
	case k.mechanism == mechanismOAuth && !hasToken:
		return nil, usagef("%s needs --kafka-token-file or %s", mechanismOAuth, tokenVariable)
	case k.mechanism == mechanismOAuth,
		k.mechanism == "" && hasToken && (k.user == "" || k.flags.Changed("kafka-token-file")):
		_, err := k.token(cmd.Context())
		return []sasl.Mechanism{oauth.Oauth(k.token)}, err
	case k.user == "" && k.passwordFile != "":
		return nil, usagef("--kafka-user and --kafka-password-file go together")
	case k.user == "" && k.mechanism != "":
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: --kafka-sasl-mechanism has no effect without --kafka-user")
		return nil, nil
	case k.user == "":
		return nil, nil
	}
	password, err := k.password(cmd)
	if err != nil {
		return nil, err
	}
	return imports.WithPassword(k.user, password, k.mechanism, k.tls), nil
}

// token reads the file for each login, so that a renewed token is used.
func (k *kafkaLogin) token(context.Context) (oauth.Auth, error) {
	text, from := []byte(os.Getenv(tokenVariable)), tokenVariable
	if k.tokenFile != "" {
		var err error
		if text, err = input.ReadText(k.tokenFile); err != nil {
			return oauth.Auth{}, usagef("--kafka-token-file: %w", err)
		}
		from = k.tokenFile
	}
	token, err := bearerToken(text, from)
	return oauth.Auth{Token: token}, err
}

// bearerToken takes the contents of a file or a variable, and its name.
func bearerToken(text []byte, from string) (string, error) {
	token := strings.TrimPrefix(input.Clean(string(text)), "Bearer ")
	if token == "" {
		return "", usagef("%s has no token", from)
	}
	return token, nil
}

// password prompts on the process's terminal, because standard input may have the records.
func (k *kafkaLogin) password(cmd *cobra.Command) (string, error) {
	if k.passwordFile != "" {
		return readPasswordFile(cmd, "kafka-password-file", k.passwordFile)
	}
	if password := os.Getenv(passwordVariable); password != "" {
		return password, nil
	}
	missing := usagef("--kafka-user needs a password: add --kafka-password-file FILE or set %s", passwordVariable)
	if !terminal(cmd.ErrOrStderr()) {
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
	fmt.Fprintf(cmd.ErrOrStderr(), "Password of %s: ", k.user)
	defer fmt.Fprintln(cmd.ErrOrStderr())
	return readInput(cmd, func() ([]byte, error) { return term.ReadPassword(fd) })
}

// cluster returns the addresses and the login for the records package.
func (k *kafkaLogin) cluster(o *options, cmd *cobra.Command) (records.Cluster, error) {
	options, err := k.clientOptions(cmd)
	if err != nil {
		return records.Cluster{}, err
	}
	c := records.Cluster{Bootstrap: k.bootstrap, Options: append(options, kgo.ClientID(clientID),
		kgo.SoftwareNameAndVersion("vtopctl", softwareVersion()))}
	// With --bootstrap, the default endpoint may belong to another cluster.
	if len(c.Bootstrap) == 0 || o.flags.Changed("endpoint") || os.Getenv(variableFor("endpoint")) != "" {
		c.Advisor = advisor{o, k.userName(), clientID}
	}
	if len(c.Bootstrap) > 0 {
		return c, nil
	}
	nodes, err := ask(cmd.Context(), o, fleet.AskTime, adminapi.ListNodes, adminapi.None{})
	if err != nil {
		return c, notStarted(fmt.Errorf("can't find the Kafka addresses (set --bootstrap to do without the admin "+
			"port): %w", err))
	}
	c.Bootstrap = fleet.KafkaAddrs(nodes)
	// Through a tunnel, an advertised address such as localhost:9092 can belong to another cluster.
	if b, err := ask(cmd.Context(), o, adviceTime, adminapi.GetBackups, adminapi.None{}); err == nil {
		c.ID = b.ClusterID
	}
	return c, nil
}

// userName returns "" if a token or a certificate has the name.
func (k *kafkaLogin) userName() string {
	if k.user+k.cert+k.tokenFile+os.Getenv(tokenVariable) == "" {
		return "ANONYMOUS"
	}
	return k.user
}

// softwareVersion returns the version in the characters that Kafka allows.
func softwareVersion() string {
	words := strings.FieldsFunc(cli.Version(), func(c rune) bool {
		return !(c == '.' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z')
	})
	return cmp.Or(strings.Join(words, "-"), "unknown")
}

// failure gives an error of the records package its exit code and a hint.
func (k *kafkaLogin) failure(err error) error {
	code, hint := registryFailure(err)
	var certificate *tls.CertificateVerificationError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return exitf(exitInterrupted, "interrupted")
	case hint != "":
	case errors.Is(err, jq.ErrLimit):
		hint = "simplify the filter, or continue after that offset with --from"
	case errors.Is(err, records.ErrInput), errors.Is(err, recordview.ErrNoRegistry):
		code = exitUsage
	case errors.Is(err, records.ErrNotFound):
		hint = "vtopctl topic list and vtopctl topic describe show the topics, their ranges and their offsets"
	case errors.Is(err, records.ErrExists), errors.As(err, new(*records.Misplaced)):
		code = exitRefused
	case errors.Is(err, records.ErrDenied):
		code, hint = exitRefused, "an operator sees the missing ACL with vtopctl acl status"
	case errors.As(err, &certificate):
		code, hint = exitRefused, "set --kafka-tls-ca to the CA that issued the nodes' Kafka certificates"
	case errors.Is(err, records.ErrLogin):
		code, hint = exitRefused, "check the login: --kafka-user and its password, the token, or the client certificate"
	case errors.Is(err, records.ErrUnreachable):
		code, hint = exitUsage, k.connectionHint()
	}
	if hint != "" {
		err = &adminapi.Error{Message: err.Error(), Hint: hint}
	}
	return &exitError{code, err}
}

func (k *kafkaLogin) connectionHint() string {
	hint := "check that vtopd listens there"
	if k.tls {
		hint += ", with TLS"
	} else {
		hint += "; a port with TLS needs --kafka-tls-ca or --kafka-tls"
	}
	if k.user+k.tokenFile+k.cert == "" {
		hint += "; a port that requires a login needs --kafka-user, --kafka-token-file or --kafka-tls-cert"
	}
	return hint + "; --bootstrap selects another listener"
}
