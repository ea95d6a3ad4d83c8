package clientflags

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/schemas"
	"github.com/vtop-log/vtop/internal/base/input"
)

// RegistryPasswordVariable has the password of --schema-registry-user.
const RegistryPasswordVariable = "VTOPCTL_SCHEMA_REGISTRY_PASSWORD"

// Registry holds the flags that say how to reach a schema registry.
type Registry struct {
	URLs  string
	Flags pflag.FlagSet

	user, passwordFile, tokenFile string
	ca, cert, key                 string
}

// Bind adds the flags to those of cmd.
func (r *Registry) Bind(cmd *cobra.Command) {
	f := &r.Flags
	f.StringVar(&r.URLs, "schema-registry", "", "`URL` of the schema registry, or a comma-separated list of its servers")
	f.Var(input.TextFlag(&r.user), "schema-registry-user", "log in to the registry as this user")
	f.Var(input.PathFlag(&r.passwordFile), "schema-registry-password-file", "file with that user's password")
	f.Var(input.PathFlag(&r.tokenFile), "schema-registry-token-file",
		"log in to the registry with the token in this file")
	f.Var(input.PathFlag(&r.ca), "schema-registry-tls-ca", "CA certificates of the registry (default: the system's)")
	f.Var(input.PathFlag(&r.cert), "schema-registry-tls-cert", "client certificate for the registry")
	f.Var(input.PathFlag(&r.key), "schema-registry-tls-key", "key of --schema-registry-tls-cert")
	cmd.Flags().AddFlagSet(f)
}

// Open returns nil if no registry is named.
func (r *Registry) Open(cmd *cobra.Command) (_ *schemas.Registry, err error) {
	if err := setFromVariables(&r.Flags, Environment(cmd.Context())); err != nil {
		return nil, err
	}
	cfg := schemas.Config{URLs: splitURLs(r.URLs), User: r.user}
	if len(cfg.URLs) == 0 {
		r.Flags.VisitAll(func(f *pflag.Flag) {
			if f.Changed && f.Name != "schema-registry" {
				err = fmt.Errorf("--%s needs --schema-registry URL", f.Name)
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
		return nil, fmt.Errorf("--schema-registry %w", err)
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

func (r *Registry) readLogin(cmd *cobra.Command, cfg *schemas.Config) (err error) {
	switch cfg.Password = Environment(cmd.Context())(RegistryPasswordVariable); {
	case r.tokenFile != "" && r.user != "":
		return errors.New("--schema-registry-user and --schema-registry-token-file are two logins: choose one")
	case r.tokenFile != "":
		cfg.Token = r.token
		_, err = r.token()
	case r.user == "" && r.passwordFile != "":
		return errors.New("--schema-registry-user and --schema-registry-password-file go together")
	case r.passwordFile != "":
		cfg.Password, err = ReadPasswordFile(cmd, "schema-registry-password-file", r.passwordFile)
	case r.user != "" && cfg.Password == "":
		return fmt.Errorf("--schema-registry-user needs a password: add --schema-registry-password-file FILE or set %s",
			RegistryPasswordVariable)
	}
	return err
}

// token reads the file for each request, so that a renewed token is used.
func (r *Registry) token() (string, error) {
	text, err := input.ReadText(r.tokenFile)
	if err != nil {
		return "", fmt.Errorf("--schema-registry-token-file: %w", err)
	}
	return bearerToken(text, r.tokenFile)
}
