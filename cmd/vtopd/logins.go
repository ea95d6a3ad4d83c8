package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/kafka"
)

// loginSettings has the settings for authentication that must be parsed or loaded before the Kafka server can use them.
type loginSettings struct {
	mechanisms        []string
	rules, superUsers string
	oauth             auth.TokenConfig
}

// bindLoginFlags binds the settings that decide who a Kafka client is.
func bindLoginFlags(f *pflag.FlagSet, c *config) {
	given, logins := &c.logins, &c.kafka.Logins
	f.Var(input.WordsFlag(&given.mechanisms), "kafka-sasl-mechanisms",
		"require Kafka clients to log in with one of these: SCRAM-SHA-256, SCRAM-SHA-512, PLAIN, OAUTHBEARER")
	f.BoolVar(&logins.AllowAnonymous, "kafka-allow-anonymous", logins.AllowAnonymous,
		"also serve Kafka clients that have neither a login nor a certificate, as User:ANONYMOUS")
	f.BoolVar(&logins.AllowPlaintext, "kafka-allow-plaintext", logins.AllowPlaintext,
		"also accept plaintext connections on a Kafka port with TLS")
	f.BoolVar(&logins.SecretsWithoutTLS, "kafka-sasl-plain-without-tls", logins.SecretsWithoutTLS,
		"allow PLAIN and OAUTHBEARER without TLS, although they send the password or token unencrypted")
	f.IntVar(&logins.FailureRate, "kafka-login-failure-rate", logins.FailureRate,
		"wrong passwords that one address may try each second; a crowd of SCRAM logins gets up to ten times as many")
	f.Var(input.TextFlag(&given.rules), "kafka-principal-rules",
		"rules that map a client certificate's subject to a principal, as in Kafka's ssl.principal.mapping.rules")
	f.Var(input.DurationFlag(&logins.MaxReauth), "kafka-max-reauth",
		"how long a SASL login is valid before the client must log in again (0: no limit)")
	f.Var(input.PathFlag(&given.oauth.JWKS), "oauth-jwks",
		"file or https URL with the public keys (JWKS) of the identity provider, for OAUTHBEARER")
	f.Var(input.PathFlag(&given.oauth.CA), "oauth-jwks-ca",
		"file with the CA certificates for the URL in --oauth-jwks (default: those of the system)")
	f.Var(input.TextFlag(&given.oauth.Issuer), "oauth-issuer", "issuer (iss) that a token must have")
	f.Var(input.ListFlag(&given.oauth.Audiences), "oauth-audience",
		"audiences (aud), of which a token must have at least one")
	f.Var(input.TextFlag(&given.oauth.PrincipalClaim), "oauth-principal-claim",
		"claim of a token that has the user's name")
	f.Var(input.TextFlag(&given.superUsers), "super-users",
		"principals that need no ACLs, separated by semicolons: User:admin;User:CN=ops,O=Example")
}

// saslMechanisms returns the mechanisms in upper case, each once.
func (l *loginSettings) saslMechanisms() (list []auth.Mechanism) {
	for _, name := range l.mechanisms {
		if m := auth.Mechanism(strings.ReplaceAll(strings.ToUpper(name), "_", "-")); !slices.Contains(list, m) {
			list = append(list, m)
		}
	}
	return list
}

// listedPrincipal matches one entry of --super-users. The subject of a certificate may contain commas, and semicolons
// with a backslash in front.
var listedPrincipal = regexp.MustCompile(`(?:\\.|[^;])+`)

func (l *loginSettings) superPrincipals() (list []string) {
	for _, entry := range listedPrincipal.FindAllString(l.superUsers, -1) {
		if entry = input.Trim(entry); strings.Contains(entry, ":") {
			list = append(list, input.Principal(entry))
		} else if entry != "" {
			list = append(list, entry) // checkLogins refuses it
		}
	}
	return list
}

// checkLogins validates the settings for authentication. It refuses those that would silently have no effect.
func (c *config) checkLogins(refuse refuser) {
	logins, mechanisms, hasTLS := c.kafka.Logins, c.logins.saslMechanisms(), c.kafkaTLS.Cert != ""
	for _, m := range mechanisms {
		switch {
		case !slices.Contains(auth.Mechanisms, m):
			refuse("--kafka-sasl-mechanisms %q: want SCRAM-SHA-256, SCRAM-SHA-512, PLAIN or OAUTHBEARER", m)
		case m.SendsSecret() && !hasTLS && !logins.SecretsWithoutTLS:
			refuse("--kafka-sasl-mechanisms %s sends secrets and needs TLS: give --kafka-tls-cert and --kafka-tls-key, "+
				"or --kafka-sasl-plain-without-tls if the network is trusted", m)
		}
	}
	switch oauth := c.logins.oauth; {
	case !slices.Contains(mechanisms, auth.OAuthBearer):
		if oauth.JWKS != "" || oauth.CA != "" || oauth.Issuer != "" || len(oauth.Audiences) > 0 {
			refuse("--oauth-jwks, --oauth-jwks-ca, --oauth-issuer and --oauth-audience have no effect: add OAUTHBEARER " +
				"to --kafka-sasl-mechanisms")
		}
	case oauth.JWKS == "" || oauth.Issuer == "" || len(oauth.Audiences) == 0:
		refuse("--kafka-sasl-mechanisms OAUTHBEARER needs --oauth-jwks, --oauth-issuer and --oauth-audience")
	}
	if rate := c.kafka.Logins.FailureRate; rate < 1 {
		refuse("--kafka-login-failure-rate %d: want at least 1", rate)
	}
	if _, err := auth.ParseRules(c.logins.rules); err != nil {
		refuse("--kafka-principal-rules: %w", err)
	} else if c.logins.rules != "" && c.kafkaClientAuth == kafka.ClientAuthNone {
		refuse("--kafka-principal-rules has no effect unless clients are asked for a certificate: add " +
			"--kafka-client-auth request or require")
	}
	if c.kafkaClientAuth == kafka.ClientAuthRequire && (logins.AllowPlaintext || logins.AllowAnonymous) {
		refuse("--kafka-client-auth require contradicts --kafka-allow-plaintext and --kafka-allow-anonymous, which " +
			"admit clients without a certificate: use --kafka-client-auth request")
	}
	if logins.MaxReauth != 0 && logins.MaxReauth < time.Second {
		refuse("--kafka-max-reauth %s: want 1s or more, or 0 for no limit", logins.MaxReauth)
	}
	for _, p := range c.logins.superPrincipals() {
		if name, ok := strings.CutPrefix(p, acl.UserPrefix); !ok || name == "" || p == acl.Everyone ||
			strings.Contains(strings.ReplaceAll(name, " ", ""), ","+acl.UserPrefix) {
			refuse("--super-users %q: want User:NAME without a wildcard, and semicolons between several", p)
		} else if err := input.CheckPrincipal(p); err != nil {
			refuse("--super-users: %w", err)
		}
	}
}

// loadLogins completes the Kafka server's settings for authentication. It reads files, but contacts no URL.
func (c *config) loadLogins() (err error) {
	logins := &c.kafka.Logins
	logins.Mechanisms, c.kafka.SuperUsers = c.logins.saslMechanisms(), c.logins.superPrincipals()
	if logins.Rules, err = auth.ParseRules(c.logins.rules); err != nil {
		return fmt.Errorf("%w: --kafka-principal-rules: %w", errUsage, err)
	}
	if slices.Contains(logins.Mechanisms, auth.OAuthBearer) {
		if logins.Tokens, err = auth.NewTokens(c.logins.oauth); err != nil {
			return c.sources.explain(fmt.Errorf("%w: --oauth-jwks: %w", errUsage, err))
		}
	}
	return nil
}

// warnIfOpen logs the ways in which the Kafka port at addr is open to clients on other machines.
func warnIfOpen(log hclog.Logger, addr string, cfg kafka.Config) {
	if loopback(addr) {
		return
	}
	if cfg.AdmitsAnonymous() {
		log.Warn("the Kafka port serves clients without authentication", "addr", addr, "hint",
			"set --kafka-sasl-mechanisms or --kafka-client-auth require, without --kafka-allow-anonymous")
	}
	if logins := cfg.Logins; logins.SecretsWithoutTLS && (cfg.TLS == nil || logins.AllowPlaintext) &&
		slices.ContainsFunc(logins.Mechanisms, auth.Mechanism.SendsSecret) {
		log.Warn("the Kafka port accepts passwords or tokens without TLS", "addr", addr, "hint",
			"use TLS, and remove --kafka-sasl-plain-without-tls")
	}
}
