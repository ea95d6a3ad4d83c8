package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const clientID = "vtopctl"

const kafkaLoginHelp = `The command is a Kafka client, so the ACLs of its login apply. Without --bootstrap, it asks the admin
port (--endpoint) for the Kafka addresses. These variables set the defaults of the corresponding flags:
  VTOPCTL_BOOTSTRAP, VTOPCTL_KAFKA_TLS, VTOPCTL_KAFKA_TLS_CA, VTOPCTL_KAFKA_TLS_CERT, VTOPCTL_KAFKA_TLS_KEY,
  VTOPCTL_KAFKA_USER, VTOPCTL_KAFKA_PASSWORD_FILE, VTOPCTL_KAFKA_TOKEN_FILE, VTOPCTL_KAFKA_SASL_MECHANISM
Instead of a file, you can set VTOPCTL_KAFKA_PASSWORD or VTOPCTL_KAFKA_TOKEN. On a terminal, it asks for the password.`

// kafkaLogin is a command's connection to the Kafka ports.
type kafkaLogin struct{ clientflags.Kafka }

// bind adds the flags to those of cmd and its subcommands.
func (k *kafkaLogin) bind(cmd *cobra.Command) {
	cmd.PersistentFlags().AddFlagSet(k.Bind())
	completeWords(cmd, "kafka-sasl-mechanism", clientflags.Mechanisms...)
}

// options returns the TLS configuration and the login. A client logs in before it learns which cluster it has reached.
// So the login of a profile goes only to addresses that the profile or its cluster has named.
func (k *kafkaLogin) options(o *options, cmd *cobra.Command) ([]kgo.Opt, error) {
	if err := o.checkTarget(); err != nil {
		return nil, err
	} else if t := &o.target; !t.HasKafkaLogin() || !slices.Contains(t.Unknown, profiles.Bootstrap) {
		return k.ClientOptions(cmd)
	}
	nodes, _ := ask(cmd.Context(), o, adviceTime, adminapi.ListNodes, adminapi.None{}) // none after an error
	advertised := fleet.KnownFrom(&adminapi.Status{Nodes: nodes}).Kafka
	for _, addr := range splitBootstrap(strings.Join(k.Bootstrap, ",")) {
		if !slices.Contains(advertised, addr) {
			return nil, exitf(exitRefused, "--bootstrap %s is not known as an address of profile %s, so its login was not "+
				"sent there: leave out one of the two flags, give the whole login with --kafka-* flags, or save the address "+
				"with vtopctl profile set %[2]s --bootstrap", addr, o.target.Profile.Name)
		}
	}
	return k.ClientOptions(cmd)
}

// cluster returns the addresses and the login for the records package.
func (k *kafkaLogin) cluster(o *options, cmd *cobra.Command) (records.Cluster, error) {
	options, err := k.options(o, cmd)
	if err != nil {
		return records.Cluster{}, err
	}
	c := records.Cluster{Bootstrap: k.Bootstrap, Options: append(options, kgo.ClientID(clientID),
		kgo.SoftwareNameAndVersion("vtopctl", softwareVersion()))}
	c.Patience = o.timeout // a longer one also replaces the default
	// With --bootstrap, the default endpoint may belong to another cluster, and so may that of a profile.
	t := &o.target
	if len(c.Bootstrap) == 0 || t.named || t.Sets(profiles.Bootstrap) && t.Sets(profiles.Endpoint) {
		c.Advisor = advisor{o, k.UserName(), clientID}
		o.usesAdmin.Store(true)
	}
	if c.ID = t.ClusterID(profiles.Bootstrap); len(c.Bootstrap) > 0 {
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
	case errors.Is(err, records.ErrUnreachable) && errors.Is(err, context.DeadlineExceeded):
		code, hint = exitUsage, "see vtopctl status; if the nodes are healthy, a firewall may block their Kafka ports"
	case errors.Is(err, records.ErrUnreachable):
		code, hint = exitUsage, k.ConnectionHint()
	}
	if hint != "" {
		err = &adminapi.Error{Message: err.Error(), Hint: hint}
	}
	return &exitError{code, err}
}
