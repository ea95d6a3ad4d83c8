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

const registryHelp = `These variables set the defaults of the flags for a schema registry:
  VTOPCTL_SCHEMA_REGISTRY, VTOPCTL_SCHEMA_REGISTRY_USER, VTOPCTL_SCHEMA_REGISTRY_PASSWORD_FILE,
  VTOPCTL_SCHEMA_REGISTRY_TOKEN_FILE, VTOPCTL_SCHEMA_REGISTRY_TLS_CA, VTOPCTL_SCHEMA_REGISTRY_TLS_CERT,
  VTOPCTL_SCHEMA_REGISTRY_TLS_KEY
Instead of a file, you can set ` + clientflags.RegistryPasswordVariable + `.`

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

const decodeHelp = `With --schema-registry, values in Avro, Protobuf or JSON Schema are shown as JSON, and --grep and --regex search that
too. -o json keeps the bytes, and adds value_decoded. A record that can't be decoded is shown raw with the reason, even
in a search, because it may match. That search exits with 1.

--filter takes a condition in jq's syntax. Its input is the value, as plain JSON or decoded, and $key is the key. The
command counts the records that the filter can't check, and fails if those are all, or if it can't compare their
values. A group stops before such a record.`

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
