package main

import (
	"cmp"
	"os"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// options are the flags that every command has.
type options struct {
	endpoint string
	output   string
	tls      tlsid.Files
	// variables are the environment variables that set any of the options above.
	variables []string
	flags     *pflag.FlagSet

	open    sync.Once
	opened  *fleet.Fleet
	openErr error
}

// bind adds the options to the root command.
func (o *options) bind(cmd *cobra.Command) {
	f := cmd.PersistentFlags()
	o.flags, o.output = f, "table"
	f.StringVar(&o.endpoint, "endpoint", cmp.Or(os.Getenv(variableFor("endpoint")), defaultEndpoint),
		"admin address of any node, HOST[:PORT]; with a comma-separated list, the first node that responds is used")
	f.VarP(input.KeywordFlag(&o.output), "output", "o", "output format: table or json")
	f.StringVar(&o.tls.Cert, "tls-cert", os.Getenv(variableFor("tls-cert")),
		"operator's certificate (from vtopctl cert issue --operator)")
	f.StringVar(&o.tls.Key, "tls-key", os.Getenv(variableFor("tls-key")), "private key for --tls-cert")
	f.StringVar(&o.tls.CA, "tls-ca", os.Getenv(variableFor("tls-ca")), "certificate of the cluster's CA")
	cmd.PersistentPreRunE = o.prepare
}

// prepare runs before every command.
func (o *options) prepare(cmd *cobra.Command, args []string) error {
	for _, repeat := range cli.Repeats(cmd.Flags()) {
		warnf(cmd, "%s", repeat)
	}
	for _, flag := range []string{"endpoint", "tls-cert", "tls-key", "tls-ca"} {
		if !o.flags.Changed(flag) && os.Getenv(variableFor(flag)) != "" {
			o.variables = append(o.variables, variableFor(flag))
		}
	}
	if o.output != "table" && o.output != "json" {
		return usagef("-o %s: want table or json", o.output)
	}
	if err := cleanFlags(cmd.Flags()); err != nil {
		return err
	}
	o.cleanArgs(cmd, args)
	warnOfStrayVariables(cmd)
	return nil
}

// variableFor returns the environment variable that sets a flag.
func variableFor(flag string) string { return cli.Variable(variablePrefix, flag) }

const variablePrefix = clientflags.VariablePrefix
