// Package clientflags has the flags and variables with which vtopctl, and the console of vtopd dev, connect to the
// Kafka ports and to a schema registry. Each error is a usage error, except ErrInterrupted.
package clientflags

import (
	"crypto/tls"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/input"
)

// VariablePrefix differs from vtopd's, so that one environment can name both a node's certificate and an operator's.
const VariablePrefix = "VTOPCTL_"

// setFromVariables sets each flag that was not given from its variable.
func setFromVariables(flags *pflag.FlagSet, getenv func(string) string) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		variable := cli.Variable(VariablePrefix, f.Name)
		value := input.Clean(getenv(variable))
		if f.Changed || value == "" {
			return
		}
		if f.Value.Type() == "bool" {
			if on, err := input.Bool(value); err == nil {
				value = fmt.Sprint(on)
			}
		}
		if setErr := f.Value.Set(value); setErr != nil {
			err = fmt.Errorf("%s: %w", variable, setErr)
		}
	})
	return err
}

// clientTLS reads the files of the flags PREFIX-tls-ca, PREFIX-tls-cert and PREFIX-tls-key.
func clientTLS(prefix, ca, cert, key string) (*tls.Config, error) {
	if (cert == "") != (key == "") {
		return nil, fmt.Errorf("--%s-tls-cert and --%[1]s-tls-key go together", prefix)
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		var err error
		if cfg.RootCAs, err = input.ReadAuthorities(input.Path(ca)); err != nil {
			return nil, fmt.Errorf("--%s-tls-ca: %w", prefix, err)
		}
	}
	if cert != "" {
		pair, err := input.ReadKeyPair(input.Path(cert), input.Path(key))
		if err != nil {
			return nil, fmt.Errorf("--%s-tls-cert: %w", prefix, err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}
