package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/vtop-log/vtop/internal/base/input"
)

const (
	// identityTime limits one renewal, with all its requests. renewalPause is the least time between two.
	identityTime, renewalPause = 5 * time.Second, time.Second
	// defaultLifetime applies to keys that don't say when they expire.
	defaultLifetime = 10 * time.Minute
)

// Identity has the temporary keys of the pod, task or instance on which the process runs. It is safe for concurrent
// use.
type Identity struct {
	// source names the service for messages. fetch asks it for keys, and for the time at which they expire.
	source string
	fetch  func(context.Context) (Keys, time.Time, error)

	mu sync.Mutex
	// current works until expiry. failure is that of the last renewal, and the next one is due at renewAt.
	current         Keys
	expiry, renewAt time.Time
	failure         error
	// renewing is closed when the running renewal ends, and is nil without one. The last one ended at renewed.
	renewing chan struct{}
	renewed  time.Time
}

// NewIdentity makes no request. It finds the service as AWS's programs do: through the variables of IRSA, of Pod
// Identity or of ECS, and otherwise at the metadata address of EC2. The library reads the same variables again, so
// variable must return those of the process.
func NewIdentity(variable func(name string) string) (*Identity, error) {
	iam := &credentials.IAM{Region: regionOf(variable), Client: identityClient()}
	id := &Identity{fetch: func(ctx context.Context) (Keys, time.Time, error) {
		v, err := iam.RetrieveWithCredContext(&credentials.CredContext{Context: ctx})
		return Keys{ID: v.AccessKeyID, Secret: v.SecretAccessKey, Token: v.SessionToken}, v.Expiration, err
	}}
	disabled, invalid := input.Bool(cmp.Or(input.Clean(variable("AWS_EC2_METADATA_DISABLED")), "false"))
	switch {
	case invalid != nil:
		return nil, fmt.Errorf("AWS_EC2_METADATA_DISABLED: %w", invalid)
	case variable("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		id.source, iam.Endpoint = "STS (AWS_WEB_IDENTITY_TOKEN_FILE)", input.Clean(variable("AWS_ENDPOINT_URL_STS"))
	case variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "":
		id.source = "the agent of ECS (AWS_CONTAINER_CREDENTIALS_RELATIVE_URI)"
	case variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		id.source = "the container's agent (AWS_CONTAINER_CREDENTIALS_FULL_URI)"
	case disabled:
		return nil, errors.New("no variable names the identity of a pod or a task, and AWS_EC2_METADATA_DISABLED forbids " +
			"that of the instance: attach a role, or use --store-credentials")
	default:
		id.source = "the metadata service of EC2"
		iam.Endpoint = strings.TrimRight(input.Clean(variable("AWS_EC2_METADATA_SERVICE_ENDPOINT")), "/")
	}
	return id, nil
}

// identityClient follows no redirect, and uses a proxy only for HTTPS, because the other services are on the machine.
func identityClient() *http.Client {
	proxy := func(req *http.Request) (*url.URL, error) {
		if req.URL.Scheme != "https" {
			return nil, nil
		}
		return http.ProxyFromEnvironment(req)
	}
	return &http.Client{Timeout: identityTime,
		Transport:     trimmedToken{&http.Transport{Proxy: proxy, DisableKeepAlives: true}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// trimmedToken removes the line end of a token file, which the library puts into a header.
type trimmedToken struct{ network http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t trimmedToken) RoundTrip(req *http.Request) (*http.Response, error) {
	if token := req.Header.Get("Authorization"); token != "" {
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", strings.TrimSpace(token))
	}
	return t.network.RoundTrip(req)
}

// keys starts a renewal once half of the keys' lifetime has passed. It waits only if they have expired, so an outage of
// the service has no effect until then.
func (id *Identity) keys(ctx context.Context) (Keys, error) {
	id.mu.Lock()
	now := time.Now()
	if id.renewing == nil && !now.Before(id.renewAt) {
		id.renewing = make(chan struct{})
		go id.renew() // it ends within identityTime
	}
	keys, valid, renewing := id.current, now.Before(id.expiry), id.renewing
	id.mu.Unlock()
	if valid {
		return keys, nil
	}
	if renewing != nil {
		select {
		case <-renewing:
		case <-ctx.Done():
			return Keys{}, context.Cause(ctx)
		}
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.current, id.failure // new keys count even if this machine's clock says that they have expired
}

func (id *Identity) renew() {
	ctx, cancel := context.WithTimeout(context.Background(), identityTime)
	defer cancel()
	keys, expiry, err := id.fetch(ctx)
	if err == nil && (keys.ID == "" || keys.Secret == "") {
		err = errors.New("its answer has none")
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	now := time.Now().Round(0) // the wall clock also runs while the machine is suspended
	close(id.renewing)
	id.renewing, id.renewed, id.renewAt, id.failure = nil, now, now.Add(renewalPause), nil
	if err != nil {
		id.failure = fmt.Errorf("--store-identity gets no keys from %s: %.300q. Check that a role is attached", id.source,
			err.Error())
		return
	}
	id.current, id.expiry = keys, cmp.Or(expiry, now.Add(defaultLifetime))
	id.renewAt = now.Add(max(id.expiry.Sub(now)/2, renewalPause))
}

// discard ends the use of keys that the store has refused.
func (id *Identity) discard(keys Keys) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.current == keys {
		id.expiry, id.renewAt = time.Time{}, id.renewed.Add(renewalPause)
	}
}
