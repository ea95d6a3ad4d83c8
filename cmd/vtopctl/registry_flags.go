package main

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/schemas"
	"github.com/vtop-log/vtop/internal/base/input"
)

const registryPasswordVariable = "VTOPCTL_SCHEMA_REGISTRY_PASSWORD"

const registryHelp = `These variables set the defaults of the flags for a schema registry:
  VTOPCTL_SCHEMA_REGISTRY, VTOPCTL_SCHEMA_REGISTRY_USER, VTOPCTL_SCHEMA_REGISTRY_PASSWORD_FILE,
  VTOPCTL_SCHEMA_REGISTRY_TOKEN_FILE, VTOPCTL_SCHEMA_REGISTRY_TLS_CA, VTOPCTL_SCHEMA_REGISTRY_TLS_CERT,
  VTOPCTL_SCHEMA_REGISTRY_TLS_KEY
Instead of a file, you can set ` + registryPasswordVariable + `.`

// registryFlags say how to reach a schema registry.
type registryFlags struct {
	urls, user, passwordFile, tokenFile string
	ca, cert, key                       string
	flags                               pflag.FlagSet
}

func (r *registryFlags) bind(cmd *cobra.Command) {
	f := &r.flags
	f.StringVar(&r.urls, "schema-registry", "", "`URL` of the schema registry, or a comma-separated list of its servers")
	f.Var(input.TextFlag(&r.user), "schema-registry-user", "log in to the registry as this user")
	f.Var(input.PathFlag(&r.passwordFile), "schema-registry-password-file", "file with that user's password")
	f.Var(input.PathFlag(&r.tokenFile), "schema-registry-token-file",
		"log in to the registry with the token in this file")
	f.Var(input.PathFlag(&r.ca), "schema-registry-tls-ca", "CA certificates of the registry (default: the system's)")
	f.Var(input.PathFlag(&r.cert), "schema-registry-tls-cert", "client certificate for the registry")
	f.Var(input.PathFlag(&r.key), "schema-registry-tls-key", "key of --schema-registry-tls-cert")
	cmd.Flags().AddFlagSet(f)
}

// open returns nil if no registry is named.
func (r *registryFlags) open(cmd *cobra.Command) (_ *schemas.Registry, err error) {
	if err := setFromVariables(&r.flags); err != nil {
		return nil, err
	}
	cfg := schemas.Config{URLs: splitURLs(r.urls), User: r.user}
	if len(cfg.URLs) == 0 {
		r.flags.VisitAll(func(f *pflag.Flag) {
			if f.Changed && f.Name != "schema-registry" {
				err = usagef("--%s needs --schema-registry URL", f.Name)
			}
		})
		return nil, err
	}
	if r.ca+r.cert+r.key != "" {
		if cfg.TLS, err = clientTLS("schema-registry", r.ca, r.cert, r.key); err != nil {
			return nil, err
		}
	}
	if err := r.readLogin(cmd, &cfg); err != nil {
		return nil, err
	}
	registry, err := schemas.Open(cfg)
	if err != nil {
		return nil, usagef("--schema-registry %w", err)
	}
	return registry, nil
}

// splitURLs does not split a password at its comma or blank: an error would show the first part.
func splitURLs(text string) []string {
	if !strings.Contains(text, "@") {
		return input.Words(text)
	}
	return strings.Split(nextURL.ReplaceAllString(text, "\x00$1"), "\x00")
}

var nextURL = regexp.MustCompile(`[,\s]+(https?://)`)

func (r *registryFlags) readLogin(cmd *cobra.Command, cfg *schemas.Config) (err error) {
	switch cfg.Password = os.Getenv(registryPasswordVariable); {
	case r.tokenFile != "" && r.user != "":
		return usagef("--schema-registry-user and --schema-registry-token-file are two logins: choose one")
	case r.tokenFile != "":
		cfg.Token = r.token
		_, err = r.token()
	case r.user == "" && r.passwordFile != "":
		return usagef("--schema-registry-user and --schema-registry-password-file go together")
	case r.passwordFile != "":
		cfg.Password, err = readPasswordFile(cmd, "schema-registry-password-file", r.passwordFile)
	case r.user != "" && cfg.Password == "":
		return usagef("--schema-registry-user needs a password: add --schema-registry-password-file FILE or set %s",
			registryPasswordVariable)
	}
	return err
}

// token reads the file for each request, so that a renewed token is used.
func (r *registryFlags) token() (string, error) {
	text, err := input.ReadText(r.tokenFile)
	if err != nil {
		return "", usagef("--schema-registry-token-file: %w", err)
	}
	return bearerToken(text, r.tokenFile)
}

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
	registry registryFlags
	keys     bool
	filter   string
}

func (d *decodeFlags) bind(cmd *cobra.Command) {
	cmd.Flags().StringVar(&d.filter, "filter", "",
		"only records whose value meets this jq `condition`, such as '.id == 17'")
	cmd.Flags().BoolVar(&d.keys, "decode-keys", false, "decode keys too, with --schema-registry")
	d.registry.bind(cmd)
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
	registry, err := d.registry.open(cmd)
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
