package node

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/kafka"
)

// LoginSettings has the settings for authentication that must be parsed or loaded before the Kafka server can use them.
type LoginSettings struct {
	Mechanisms        []string
	Rules, SuperUsers string
	OAuth             auth.TokenConfig
}

// saslMechanisms returns the mechanisms in upper case, each once.
func (l *LoginSettings) saslMechanisms() (list []auth.Mechanism) {
	for _, name := range l.Mechanisms {
		if m := auth.Mechanism(strings.ReplaceAll(strings.ToUpper(name), "_", "-")); !slices.Contains(list, m) {
			list = append(list, m)
		}
	}
	return list
}

// listedPrincipal matches one entry of --super-users. The subject of a certificate may contain commas, and semicolons
// with a backslash in front.
var listedPrincipal = regexp.MustCompile(`(?:\\.|[^;])+`)

func (l *LoginSettings) superPrincipals() (list []string) {
	for _, entry := range listedPrincipal.FindAllString(l.SuperUsers, -1) {
		if entry = input.Trim(entry); strings.Contains(entry, ":") {
			list = append(list, input.Principal(entry))
		} else if entry != "" {
			list = append(list, entry) // checkLogins refuses it
		}
	}
	return list
}

// checkLogins validates the settings for authentication. It refuses those that would silently have no effect.
func (c *Config) checkLogins(refuse refuser) {
	logins, mechanisms, hasTLS := c.Kafka.Logins, c.Logins.saslMechanisms(), c.KafkaTLS.Cert != ""
	for _, m := range mechanisms {
		switch {
		case !slices.Contains(auth.Mechanisms, m):
			refuse("--kafka-sasl-mechanisms %q: want SCRAM-SHA-256, SCRAM-SHA-512, PLAIN or OAUTHBEARER", m)
		case m.SendsSecret() && !hasTLS && !logins.SecretsWithoutTLS:
			refuse("--kafka-sasl-mechanisms %s sends secrets and needs TLS: give --kafka-tls-cert and --kafka-tls-key, "+
				"or --kafka-sasl-plain-without-tls if the network is trusted", m)
		}
	}
	switch oauth := c.Logins.OAuth; {
	case !slices.Contains(mechanisms, auth.OAuthBearer):
		if oauth.JWKS != "" || oauth.CA != "" || oauth.Issuer != "" || len(oauth.Audiences) > 0 {
			refuse("--oauth-jwks, --oauth-jwks-ca, --oauth-issuer and --oauth-audience have no effect: add OAUTHBEARER " +
				"to --kafka-sasl-mechanisms")
		}
	case oauth.JWKS == "" || oauth.Issuer == "" || len(oauth.Audiences) == 0:
		refuse("--kafka-sasl-mechanisms OAUTHBEARER needs --oauth-jwks, --oauth-issuer and --oauth-audience")
	}
	if rate := c.Kafka.Logins.FailureRate; rate < 1 {
		refuse("--kafka-login-failure-rate %d: want at least 1", rate)
	}
	if _, err := auth.ParseRules(c.Logins.Rules); err != nil {
		refuse("--kafka-principal-rules: %w", err)
	} else if c.Logins.Rules != "" && c.KafkaClientAuth == kafka.ClientAuthNone {
		refuse("--kafka-principal-rules has no effect unless clients are asked for a certificate: add " +
			"--kafka-client-auth request or require")
	}
	if c.KafkaClientAuth == kafka.ClientAuthRequire && (logins.AllowPlaintext || logins.AllowAnonymous) {
		refuse("--kafka-client-auth require contradicts --kafka-allow-plaintext and --kafka-allow-anonymous, which " +
			"admit clients without a certificate: use --kafka-client-auth request")
	}
	if logins.MaxReauth != 0 && logins.MaxReauth < time.Second {
		refuse("--kafka-max-reauth %s: want 1s or more, or 0 for no limit", logins.MaxReauth)
	}
	for _, p := range c.Logins.superPrincipals() {
		if name, ok := strings.CutPrefix(p, acl.UserPrefix); !ok || name == "" || p == acl.Everyone ||
			strings.Contains(strings.ReplaceAll(name, " ", ""), ","+acl.UserPrefix) {
			refuse("--super-users %q: want User:NAME without a wildcard, and semicolons between several", p)
		} else if err := input.CheckPrincipal(p); err != nil {
			refuse("--super-users: %w", err)
		}
	}
}

// loadLogins completes the Kafka server's settings for authentication. It reads files, but contacts no URL.
func (c *Config) loadLogins() (err error) {
	logins := &c.Kafka.Logins
	logins.Mechanisms, c.Kafka.SuperUsers = c.Logins.saslMechanisms(), c.Logins.superPrincipals()
	if logins.Rules, err = auth.ParseRules(c.Logins.Rules); err != nil {
		return fmt.Errorf("%w: --kafka-principal-rules: %w", ErrUsage, err)
	}
	if slices.Contains(logins.Mechanisms, auth.OAuthBearer) {
		if logins.Tokens, err = auth.NewTokens(c.Logins.OAuth); err != nil {
			return fmt.Errorf("%w: --oauth-jwks: %w", ErrUsage, err)
		}
	}
	return nil
}
