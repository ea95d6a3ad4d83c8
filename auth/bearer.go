package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/vtop-log/vtop/acl"
)

// bearer handles the first message of OAUTHBEARER (RFC 7628). A signature cannot be guessed, so a valid token never
// waits behind failed logins.
func (e *Exchange) bearer(ctx context.Context, message string) (string, *Identity, error) {
	authzID, token, ok := parseBearer(message)
	if !ok {
		return "", nil, failure("", "malformed OAUTHBEARER message: want a bearer token")
	}
	id, err := e.verifyToken(ctx, token)
	if err == nil && authzID != "" && acl.UserPrefix+authzID != id.Principal {
		err = &Failure{Claimed: id.Principal, Reason: wrongAuthzID}
	}
	if f, failed := errors.AsType[*Failure](err); failed {
		e.next = failWith(e.throttle.delay(ctx, e.from, f))
		return "", nil, &Failure{f.Claimed, f.Reason, []byte(`{"status":"invalid_token"}`)}
	}
	return "", id, err
}

// parseBearer splits "n,a=AUTHZID,^Aauth=Bearer TOKEN^AKEY=VALUE^A^A". It ignores all keys except auth.
func parseBearer(message string) (authzID, token string, ok bool) {
	header, rest, _ := strings.Cut(message, ",\x01")
	flag, authz, hasFlag := strings.Cut(header, ",")
	authzID, hasID := strings.CutPrefix(authz, "a=")
	pairs, complete := strings.CutSuffix(rest, "\x01\x01")
	if !hasFlag || flag != "n" && flag != "y" || authz != "" && !hasID || !complete {
		return "", "", false
	}
	for pair := range strings.SplitSeq(pairs, "\x01") {
		if value, isAuth := strings.CutPrefix(pair, "auth="); isAuth {
			scheme, credentials, _ := strings.Cut(value, " ")
			if token != "" || !strings.EqualFold(scheme, "Bearer") {
				return "", "", false
			}
			token = strings.TrimSpace(credentials)
		}
	}
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(authzID), token, token != ""
}

// algorithms has only asymmetric signatures. With a symmetric one, a public key could sign tokens.
var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

// verifyToken checks a JSON Web Token. The library's errors may quote the token, so they are dropped.
func (e *Exchange) verifyToken(ctx context.Context, text string) (*Identity, error) {
	token, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return nil, failure("", "the token is not a JWT with an RSA, ECDSA or Ed25519 signature")
	}
	signed, err := e.signedByProvider(ctx, token)
	var claims jwt.Claims
	var all map[string]any
	switch {
	case err != nil:
		return nil, err
	case !signed:
		return nil, failure("", fmt.Sprintf("no key of the identity provider has signed the token (key id %.60q)",
			token.Headers[0].KeyID))
	case token.UnsafeClaimsWithoutVerification(&claims, &all) != nil: // the signature is verified above
		return nil, failure("", "the claims of the token are malformed")
	}
	name, _ := all[e.tokens.cfg.PrincipalClaim].(string)
	id, err := e.tokens.cfg.accept(claims, name, time.Now())
	if err != nil {
		return nil, failure(name, err.Error())
	}
	return id, nil
}

// signedByProvider checks the signature of a token. If the cached keys may be outdated, it waits for new ones before it
// returns false. An error means that this node cannot decide now.
func (e *Exchange) signedByProvider(ctx context.Context, token *jwt.JSONWebToken) (signed bool, err error) {
	header := token.Headers[0] // the compact form has exactly one
	err = e.tokens.keys.try(ctx, header.KeyID, func(keys []jose.JSONWebKey) (bool, error) {
		err := e.compute(ctx, func() {
			signed = slices.ContainsFunc(keys, func(k jose.JSONWebKey) bool {
				return (k.Algorithm == "" || k.Algorithm == header.Algorithm) && token.Claims(k.Key) == nil
			})
		})
		// Without a key id, a wrong signature may mean that the provider has a new key.
		return signed || header.KeyID != "" && len(keys) > 0, err
	})
	return signed, err
}

// clockSkew is how far the identity provider's clock may be ahead. The expiry time has no such tolerance.
const clockSkew = time.Minute

// accept checks the claims of a token with a valid signature. name is the value of the principal claim.
func (c TokenConfig) accept(claims jwt.Claims, name string, now time.Time) (*Identity, error) {
	show := func(d *jwt.NumericDate) string { return d.Time().UTC().Format(time.RFC3339) }
	switch {
	case claims.Issuer != c.Issuer:
		return nil, fmt.Errorf("the token's issuer is %.100q, want %q", claims.Issuer, c.Issuer)
	case !slices.ContainsFunc(c.Audiences, claims.Audience.Contains):
		return nil, fmt.Errorf("the token's audience is %.100q, want one of %q", strings.Join(claims.Audience, ","),
			c.Audiences)
	case claims.Expiry == nil:
		return nil, errors.New("the token has no expiry time (exp)")
	case !now.Before(claims.Expiry.Time()):
		return nil, fmt.Errorf("the token expired at %s", show(claims.Expiry))
	case claims.NotBefore != nil && now.Add(clockSkew).Before(claims.NotBefore.Time()):
		return nil, fmt.Errorf("the token is not valid before %s", show(claims.NotBefore))
	case name == "":
		return nil, fmt.Errorf("the token has no string in its claim %q", c.PrincipalClaim)
	}
	principal, err := principalOf(name)
	if err != nil {
		return nil, err
	}
	return &Identity{Principal: principal, Expires: claims.Expiry.Time()}, nil
}
