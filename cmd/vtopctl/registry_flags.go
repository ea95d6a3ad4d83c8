package main

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/input"
)

// registryFailure returns the exit code and the hint for an error of a registry. The hint is empty for other errors.
func registryFailure(err error) (code int, hint string) {
	switch {
	case errors.Is(err, recordview.ErrRegistryAuth):
		return exitRefused, "check --schema-registry-user and its password, or --schema-registry-token-file"
	case !errors.Is(err, recordview.ErrRegistry):
		return exitFailed, ""
	case strings.Contains(err.Error(), "tls: "):
		return exitRefused, "check --schema-registry-tls-ca, and whether the registry needs --schema-registry-tls-cert"
	}
	return exitUsage, "check the registry and --schema-registry; an empty --schema-registry= reads records as bytes"
}

// registryPatience is how long a read that does not follow waits for a registry.
const registryPatience = 3 * time.Second

// decodeFlags are the flags of topic consume that look into keys and values.
type decodeFlags struct {
	registry clientflags.Registry
	keys     bool
	filter   string
}

func (d *decodeFlags) bind(cmd *cobra.Command) {
	cmd.Flags().StringVar(&d.filter, "filter", "",
		"only records whose value meets this jq `condition`, such as '.id == 17'")
	cmd.Flags().BoolVar(&d.keys, "decode-keys", false, "decode keys too, with --schema-registry")
	d.registry.Bind(cmd)
}

// options checks the flags. note receives hints.
func (d *decodeFlags) options(cmd *cobra.Command, follow bool, note func(string)) (o recordview.Options, err error) {
	if cmd.Flags().Changed("filter") {
		if input.Trim(d.filter) == "" {
			return o, usagef("--filter is empty: is a variable empty?")
		} else if o.Filter, err = jq.Compile(d.filter); err != nil {
			return o, usagef("--filter: %w", err)
		}
	}
	registry, err := d.registry.Open(cmd)
	switch o.Keys, o.Hint = d.keys, note; {
	case err != nil:
		return o, err
	case registry == nil && d.keys:
		return o, usagef("--decode-keys needs --schema-registry URL")
	case registry == nil:
	case follow: // the read itself retries
		o.Decoder = registry.NewDecoder(0)
	default:
		o.Decoder = registry.NewDecoder(registryPatience)
	}
	return o, nil
}
