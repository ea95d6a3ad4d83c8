package dev

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/schemas"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/kafka"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// exampleUser is the user in the suggested commands if the console has none.
const exampleUser = "alice"

// Client is how the console and the suggested commands connect to the Kafka ports, and to a schema registry. The zero
// value fits nodes with the default settings.
type Client struct {
	login         clientflags.Kafka
	registryFlags clientflags.Registry

	port     kafkaPort
	options  []kgo.Opt
	hasLogin bool
	registry *schemas.Registry
}

// kafkaPort is what the nodes ask of their clients.
type kafkaPort struct {
	// cert is the file with the nodes' certificate, if they have one.
	cert                  string
	mechanisms            []auth.Mechanism
	needsLogin, needsCert bool
}

func (p kafkaPort) takesPasswords() bool {
	return slices.ContainsFunc(p.mechanisms, func(m auth.Mechanism) bool { return m != auth.OAuthBearer })
}

// onlyPlain reports whether clients must ask for PLAIN, which they avoid without TLS.
func (p kafkaPort) onlyPlain() bool {
	return p.cert == "" && p.takesPasswords() &&
		!slices.ContainsFunc(p.mechanisms, func(m auth.Mechanism) bool { return !m.SendsSecret() })
}

// Bind adds the console's flags to those of cmd.
func (c *Client) Bind(cmd *cobra.Command) {
	c.login.Bind()
	cmd.Flags().AddFlagSet(c.login.LoginFlags())
	c.registryFlags.Bind(cmd)
}

// Open reads the flags, variables and secrets for nodes with a loaded listener like l. A shell may have vtopctl's
// variables for another cluster, so a mistake is only a warning unless it involves a flag.
func (c *Client) Open(cmd *cobra.Command, l *node.Listener) (err error) {
	c.port = kafkaPort{cert: l.KafkaTLS.Cert, mechanisms: l.Kafka.Logins.Mechanisms,
		needsLogin: !l.Kafka.AdmitsAnonymous(), needsCert: l.KafkaClientAuth == kafka.ClientAuthRequire}
	if err := c.openLogin(cmd); err != nil {
		if len(given(c.login.LoginFlags())) > 0 {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: the console ignores the login in the environment:", err)
	}
	if c.port.cert != "" {
		c.options = append(c.options, kgo.DialTLSConfig(trusting(l.KafkaTLS.Cert, l.KafkaTLS.Key)))
	}
	if c.registry, err = c.registryFlags.Open(cmd); err != nil && len(given(&c.registryFlags.Flags)) == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: the console ignores the schema registry in the environment:", err)
		return nil
	}
	return err
}

func (c *Client) openLogin(cmd *cobra.Command) (err error) {
	flags := c.login.LoginFlags()
	switch asked, possible := len(given(flags)) > 0, len(c.port.mechanisms) > 0; {
	case asked && !possible:
		return errors.New("the console has a login, but the nodes accept none: add --kafka-sasl-mechanisms, such as " +
			"--kafka-sasl-mechanisms SCRAM-SHA-512")
	case !asked && !(possible && c.port.needsLogin):
		return nil
	}
	if c.port.onlyPlain() && (flags.Changed("kafka-user") || os.Getenv(clientflags.VariablePrefix+"KAFKA_USER") != "") {
		c.login.Mechanism = cmp.Or(c.login.Mechanism, string(auth.Plain))
	}
	for _, name := range []string{"kafka-password-file", "kafka-token-file"} { // vtopctl cleans all paths in this way
		path := flags.Lookup(name).Value
		_ = path.Set(input.Path(path.String())) // any string is valid
	}
	c.login.TLS, c.login.NoPrompt = c.port.cert != "", !flags.Changed("kafka-user")
	options, err := c.login.LoginOptions(cmd)
	if err == nil {
		c.options, c.hasLogin = options, len(options) > 0
	}
	return err
}

// given returns the flags that are on the command line, quoted for a shell.
func given(flags *pflag.FlagSet) (words []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			words = append(words, "--"+f.Name+"="+display.ShellWord(f.Value.String()))
		}
	})
	return words
}

// trusting accepts only the certificate in a file, whatever its issuer and its names. It reads the file for each
// connection, because the nodes reload it.
func trusting(cert, key string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, // VerifyConnection is stricter
		VerifyConnection: func(state tls.ConnectionState) error {
			own, err := input.ReadKeyPair(cert, key)
			if err == nil && !bytes.Equal(state.PeerCertificates[0].Raw, own.Certificate[0]) {
				return fmt.Errorf("the node's certificate is not the one in %s", cert)
			}
			return err
		}}
}

// user returns the user that the suggested commands create, or "" if they need none.
func (c *Client) user() string {
	switch {
	case c.hasLogin && c.login.UsesToken():
		return ""
	case c.hasLogin:
		return c.login.User
	case c.port.needsLogin && c.port.takesPasswords():
		return exampleUser
	}
	return ""
}

// createUser returns the arguments with which vtopctl creates that user.
func (c *Client) createUser() string {
	args := "user create " + display.ShellWord(c.user())
	if c.hasLogin && c.login.PasswordFile != "" {
		args += " --password-file " + display.ShellWord(c.login.PasswordFile)
	}
	return args
}

// kafkaFlags returns the flags with which vtopctl reaches the Kafka ports, quoted for a shell. A name in capitals
// stands for a file that only the user knows.
func (c *Client) kafkaFlags() (words []string) {
	if c.port.cert != "" {
		words = append(words, "--kafka-tls-ca="+display.ShellWord(c.port.cert))
	}
	if c.port.needsCert {
		words = append(words, "--kafka-tls-cert=CERT", "--kafka-tls-key=KEY")
	}
	switch {
	case c.hasLogin:
		words = append(words, given(c.login.LoginFlags())...)
	case c.user() != "":
		words = append(words, "--kafka-user="+c.user())
	case c.port.needsLogin && len(c.port.mechanisms) > 0:
		words = append(words, "--kafka-token-file=FILE")
	}
	if c.user() != "" && c.port.onlyPlain() && !c.login.Flags.Changed("kafka-sasl-mechanism") {
		words = append(words, "--kafka-sasl-mechanism="+string(auth.Plain))
	}
	return words
}

// whatToAdd says what the console lacks to read and write records, or returns "".
func (c *Client) whatToAdd() string {
	switch {
	case c.port.needsCert:
		return "the nodes require a client certificate: run vtopctl console with --kafka-tls-cert and --kafka-tls-key"
	case c.hasLogin || !c.port.needsLogin:
		return ""
	case c.port.takesPasswords():
		return "the nodes require a login: start vtopd dev with --kafka-user NAME --kafka-password-file FILE"
	}
	return "the nodes require a login: start vtopd dev with --kafka-token-file FILE"
}

func (c *Client) printWhatToAdd(out io.Writer) {
	if missing := c.whatToAdd(); missing != "" {
		fmt.Fprintln(out, "the console can't show records, because "+missing)
	}
}

// explain adds a hint to an error of package records. ctl is the command that runs vtopctl.
func (c *Client) explain(err error, ctl string) error {
	hint := c.whatToAdd()
	switch {
	case !errors.Is(err, records.ErrLogin) && !errors.Is(err, records.ErrUnreachable):
		return err
	case hint == "" && c.user() != "" && errors.Is(err, records.ErrLogin):
		hint = "check the password, or create the console's user: " + ctl + " " + c.createUser()
	}
	return &adminapi.Error{Message: err.Error(), Hint: hint}
}
