package auth

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/wait"
)

// TokenConfig says which tokens OAUTHBEARER accepts. Only CA is optional.
type TokenConfig struct {
	// JWKS is the file or URL with the identity provider's public keys. CA is a PEM file with the authorities for that
	// URL. Without it, the system's authorities apply.
	JWKS, CA string
	// A token must have this issuer, and at least one of these audiences.
	Issuer    string
	Audiences []string
	// PrincipalClaim names the claim that has the name of the principal.
	PrincipalClaim string
}

const (
	// The keys are loaded again after reloadEvery, or after retryEvery if the last attempt failed. An unknown key id
	// causes an earlier attempt, but attempts are at least reloadGap apart.
	reloadEvery = 5 * time.Minute
	retryEvery  = 15 * time.Second
	reloadGap   = 3 * time.Second

	downloadTimeout = 5 * time.Second
)

// Tokens has the settings and keys that verify tokens. It is safe for concurrent use.
type Tokens struct {
	cfg  TokenConfig
	keys keyCache
}

// NewTokens checks the settings, and reads the keys if they are in a file. It does not contact a URL, so a node can
// start while the identity provider is down. Call Run before the first login.
func NewTokens(cfg TokenConfig) (*Tokens, error) {
	if cfg.JWKS == "" || cfg.Issuer == "" || cfg.PrincipalClaim == "" || len(cfg.Audiences) == 0 ||
		slices.Contains(cfg.Audiences, "") {
		return nil, errors.New("the keys, the issuer, the audience and the principal claim are all required")
	}
	t := &Tokens{cfg: cfg, keys: keyCache{asked: wait.NewSignal(), next: make(chan struct{})}}
	path := strings.TrimPrefix(cfg.JWKS, "file://")
	if strings.Contains(path, "://") {
		var err error
		if t.keys.open, err = downloader(cfg.JWKS, cfg.CA); err != nil {
			return nil, err
		}
		return t, nil
	}
	if cfg.CA != "" {
		return nil, fmt.Errorf("the CA file %s has no effect, because the keys are in a file: remove it", cfg.CA)
	}
	t.keys.open = func(context.Context) (io.ReadCloser, error) { return os.Open(path) }
	set, err := t.keys.load(context.Background())
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", path, err)
	}
	t.keys.keys = set.keys
	return t, nil
}

// Run keeps the keys up to date until ctx ends. While they cannot be loaded, the previous ones stay in use.
func (t *Tokens) Run(ctx context.Context, log hclog.Logger) {
	var reported []string
	for failing := false; ; {
		skipped, err := t.keys.reload(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil && !slices.Equal(skipped, reported) {
			reported = skipped
			for _, reason := range skipped {
				log.Warn("skipped a key of the identity provider", "reason", reason)
			}
		}
		pause := reloadEvery
		switch {
		case err != nil && !failing:
			log.Warn("cannot load the keys of the identity provider; the previous ones stay in use", "error", err)
		case err == nil && failing:
			log.Info("loaded the keys of the identity provider again")
		}
		if failing = err != nil; failing {
			pause = retryEvery
		}
		_ = wait.Sleep(ctx, reloadGap)
		t.keys.asked.WaitAtMost(ctx, pause-reloadGap)
	}
}

// ReloadErr returns the error of the last attempt to load the keys.
func (t *Tokens) ReloadErr() error {
	t.keys.mu.Lock()
	defer t.keys.mu.Unlock()
	return t.keys.err
}

// keyCache holds the public keys of the identity provider.
type keyCache struct {
	open  func(context.Context) (io.ReadCloser, error)
	asked wait.Signal // a login waits for a key

	mu   sync.Mutex
	keys []jose.JSONWebKey
	err  error // of the last attempt
	// Each reload closes a channel when it ends. next belongs to the next reload. running belongs to the reload in
	// progress, and is nil between reloads.
	next, running chan struct{}
}

// try calls check with the keys that have an id, or with all keys if id is empty. Until check reports that it is done,
// try waits for the reload in progress and then for a new one, and repeats the call after each. It returns an error if
// check is still not done and the keys cannot be loaded.
func (c *keyCache) try(ctx context.Context, id string, check func([]jose.JSONWebKey) (done bool, err error)) error {
	c.mu.Lock()
	keys, running, next := c.matching(id), c.running, c.next
	c.mu.Unlock()
	if done, err := check(keys); done || err != nil {
		return err
	}
	if running != nil { // this reload may have begun before the key was published, so it is not the last one to wait for
		keys, _ = c.after(ctx, running, id)
		if done, err := check(keys); done || err != nil {
			return err
		}
	}
	c.asked.Send()
	keys, loadErr := c.after(ctx, next, id)
	if done, err := check(keys); done || err != nil {
		return err
	}
	return loadErr
}

// after waits until a reload has ended. It returns the matching keys, and the error of the reload or of ctx.
func (c *keyCache) after(ctx context.Context, reload <-chan struct{}, id string) ([]jose.JSONWebKey, error) {
	select {
	case <-reload:
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for the keys of the identity provider: %w", context.Cause(ctx))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.matching(id), fmt.Errorf("cannot load the keys of the identity provider: %w", c.err)
	}
	return c.matching(id), nil
}

func (c *keyCache) matching(id string) []jose.JSONWebKey {
	return slices.DeleteFunc(slices.Clone(c.keys), func(k jose.JSONWebKey) bool { return id != "" && k.KeyID != id })
}

func (c *keyCache) reload(ctx context.Context) (skipped []string, err error) {
	c.mu.Lock()
	c.running, c.next = c.next, make(chan struct{})
	c.mu.Unlock()
	set, err := c.load(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err = err; err == nil {
		c.keys = set.keys
	}
	close(c.running)
	c.running = nil
	return set.skipped, err
}

func (c *keyCache) load(ctx context.Context) (keySet, error) {
	r, err := c.open(ctx)
	if err != nil {
		return keySet{}, err
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(r, maxJWKSBytes+1))
	if err != nil {
		return keySet{}, err
	}
	return parseJWKS(text)
}

// downloader returns the function that requests a URL. Anyone who can change the response can log in as any user, so
// it allows plain HTTP only on loopback, and no redirect to plain HTTP.
func downloader(address, caFile string) (func(context.Context) (io.ReadCloser, error), error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return nil, errors.New("the URL of the keys is malformed: want https://HOST/PATH")
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	if u.Scheme != "https" && (u.Scheme != "http" || !ip.IsLoopback() && u.Hostname() != "localhost") {
		return nil, fmt.Errorf("keys at %s: want https, or http on a loopback address", u.Redacted())
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile != "" {
		if secure.RootCAs, err = input.ReadAuthorities(caFile); err != nil {
			return nil, err
		}
	}
	client := &http.Client{Timeout: downloadTimeout,
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure, DisableKeepAlives: true,
			MaxResponseHeaderBytes: 64 << 10},
		CheckRedirect: func(to *http.Request, earlier []*http.Request) error {
			if to.URL.Scheme != "https" || len(earlier) > 3 {
				return errors.New("refused a redirect: want at most 3, and only to https")
			}
			return nil
		}}
	return func(ctx context.Context) (io.ReadCloser, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
		if err != nil {
			return nil, err
		}
		resp, err := client.Do(req)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode != http.StatusOK {
			resp.Body.Close()
			return nil, fmt.Errorf("%s returned HTTP status %d, want 200", u.Redacted(), resp.StatusCode)
		}
		return resp.Body, nil
	}, nil
}
