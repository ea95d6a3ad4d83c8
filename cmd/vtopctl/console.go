package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/console"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/waiting"
)

const consoleHelp = `Serves the console on this machine, and prints a link to it. The link works once; then a new one is printed.
The console uses your certificate and your Kafka login, so roles, ACLs and the audit trail apply as for any command.

Each page names the cluster, with --label if you give one. A form works only in the console that made it.

With --read-only, it changes nothing, and its link works for several browsers. To serve other machines, add --listen,
--listen-tls-cert and --listen-tls-key. vtopctl cert issue --server makes such a certificate. Everyone with the link can
then read the records that your login can read.

With --schema-registry, it shows and searches records in Avro, Protobuf or JSON Schema as JSON.

Exit codes: 0 stopped with Ctrl-C, 1 failed, 2 usage error.`

// consoleMemory is the size from which garbage is collected sooner, so that it does not double what large records need.
const consoleMemory = 512 << 20

func consoleCommand(o *options) *cobra.Command {
	var cfg console.Config
	var login kafkaLogin
	var registryFlags clientflags.Registry
	cmd := &cobra.Command{
		Use: "console", Short: "See and manage the cluster in a browser", Long: consoleHelp, Args: cobra.NoArgs,
		Example: `  vtopctl console --label production
  vtopctl console --read-only --listen :9643 --listen-tls-cert screen.crt --listen-tls-key screen.key`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cfg.Fleet, err = o.fleet(); err != nil {
				return err
			}
			if cfg.Kafka.Options, err = login.options(o, cmd); err != nil {
				return err
			}
			cfg.Kafka.Bootstrap, cfg.Kafka.Advisor = login.Bootstrap, advisor{o, login.UserName(), console.ClientID}
			if registry, err := registryFlags.Open(cmd); err != nil {
				return err
			} else if registry != nil {
				cfg.NewDecoder = func() recordview.Decoder { return registry.NewDecoder(console.RegistryPatience) }
			}
			cfg.Explain, cfg.Out = login.failure, cmd.ErrOrStderr()
			if os.Getenv("GOMEMLIMIT") == "" {
				debug.SetMemoryLimit(consoleMemory)
			}
			signal.Ignore(syscall.SIGPIPE) // a script may read only the first link
			cfg.Announce = func(link console.Link) { _ = o.print(cmd, link, func(w io.Writer) { fmt.Fprintln(w, link) }) }
			cfg.AdminFlags, cfg.KafkaFlags = o.connectionFlags(), o.givenFlags(&login.Flags)
			if cfg.Endpoint = o.endpoint; o.target.Sets(profiles.Endpoint) {
				cfg.Label = cmp.Or(cfg.Label, o.target.Profile.Name)
			}
			cfg.Kafka.ID = o.target.ClusterID(profiles.Bootstrap)
			server, err := console.Listen(cfg)
			if err != nil {
				return usagef("%w", err)
			}
			if err := server.Serve(waiting.With(cmd.Context(), nil)); err != nil {
				return &exitError{exitFailed, err}
			} else if timedOut(cmd.Context()) {
				return context.Canceled
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&cfg.Listen, "listen", "", "HOST:PORT to serve on (default 127.0.0.1:9643, or else a free port)")
	flags.Var(input.TextFlag(&cfg.Label), "label", "name of the cluster on each page, such as production")
	flags.BoolVar(&cfg.ReadOnly, "read-only", false, "offer no changes, and print a link that can be shared")
	flags.StringVar(&cfg.TLS.Cert, "listen-tls-cert", "", "certificate that the console presents to browsers")
	flags.StringVar(&cfg.TLS.Key, "listen-tls-key", "", "private key for --listen-tls-cert")
	registryFlags.Bind(cmd)
	login.bind(cmd)
	return cmd
}

// connectionFlags returns the flags with which another command reaches the same admin ports.
func (o *options) connectionFlags() (words []string) {
	if p := o.target.Profile; p != nil {
		words = append(words, "--profile="+p.Name)
	}
	return append(words, o.givenFlags(o.flags)...)
}

// givenFlags returns the flags of a connection that are on the command line or in a variable, which another shell may
// set for another cluster. None of them has a secret as its value.
func (o *options) givenFlags(flags *pflag.FlagSet) (words []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		inVariable := !o.target.Sets(f.Name) && o.target.Getenv(variableFor(f.Name)) != ""
		if (f.Changed || inVariable) && slices.Contains(profiles.Settings, f.Name) {
			words = append(words, "--"+f.Name+"="+display.ShellWord(f.Value.String()))
		}
	})
	return words
}
