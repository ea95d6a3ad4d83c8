// Package schemas decodes and encodes keys and values with the schemas of a registry that has Confluent's API. It only
// reads from the registry. The packages below it have the formats.
package schemas

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/waiting"
)

const (
	requestTime = 5 * time.Second
	// maxResponse limits one schema. It is a record in the registry's topic, which has at most 1 MiB by default.
	maxResponse = 4 << 20
)

// Config says how to reach a registry.
type Config struct {
	// URLs are servers of one registry. A user and a password in one of them apply unless the fields below are set.
	URLs           []string
	User, Password string
	// Token, unless it is nil, returns the bearer token for a request.
	Token func() (string, error)
	TLS   *tls.Config
}

// Registry is a client. It caches nothing, and is safe for concurrent use.
type Registry struct {
	// servers has a client for each URL, because the library tries the next one only after a network error.
	servers []*sr.Client
	// inContext says that a URL names a context, so the user has chosen one.
	inContext bool
}

// Open checks the URLs. It does not connect.
func Open(cfg Config) (*Registry, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: cfg.TLS, IdleConnTimeout: time.Minute}
	client := &http.Client{Transport: limited{transport}, Timeout: requestTime,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	r := new(Registry)
	for _, text := range cfg.URLs {
		u, err := parseURL(text, cfg.TLS != nil)
		if err != nil {
			return nil, err
		}
		user := u.User
		if u.User = nil; cfg.User != "" {
			user = url.UserPassword(cfg.User, cfg.Password)
		}
		server, err := sr.NewClient(sr.URLs(u.String()), sr.HTTPClient(client), sr.UserAgent("vtopctl"),
			sr.PreReq(func(req *http.Request) error { return logIn(req, user, cfg.Token) }))
		if err != nil {
			return nil, err
		}
		r.servers, r.inContext = append(r.servers, server), strings.Contains(u.Path, "/contexts/")
	}
	return r, nil
}

// parseURL quotes no text that may have a password.
func parseURL(text string, withTLS bool) (*url.URL, error) {
	const want = "want a URL such as http://registry.example.com:8081"
	if text = input.Clean(text); !strings.Contains(text, "://") {
		text = map[bool]string{false: "http://", true: "https://"}[withTLS] + text
	}
	shown := text[strings.LastIndexByte(text, '@')+1:]
	switch u, err := url.Parse(text); {
	case err != nil, u.Hostname() == "", u.Scheme != "http" && u.Scheme != "https", u.RawQuery+u.Fragment != "",
		strings.Contains(u.Path, "@"):
		return nil, fmt.Errorf("%q: %s", shown, want)
	case withTLS && u.Scheme == "http":
		return nil, fmt.Errorf("%q has no TLS, but a certificate is set: want https://", shown)
	default:
		return u, nil
	}
}

func logIn(req *http.Request, user *url.Userinfo, token func() (string, error)) error {
	if token != nil {
		text, err := token()
		req.Header.Set("Authorization", "Bearer "+text)
		return err
	} else if password, _ := user.Password(); user != nil {
		req.SetBasicAuth(user.Username(), password)
	}
	return nil
}

// limited ends a response at maxResponse.
type limited struct{ http.RoundTripper }

func (l limited) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := l.RoundTripper.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponse)
	}
	return resp, err
}

// entry is a schema as the registry returns it. The library's type refuses formats and rules that it does not know.
type entry struct {
	ID         int                  `json:"id"`
	GUID       string               `json:"guid"`
	Subject    string               `json:"subject"`
	Version    int                  `json:"version"`
	Type       string               `json:"schemaType"`
	Text       string               `json:"schema"`
	References []sr.SchemaReference `json:"references"`
	Rules      struct {
		Domain   []json.RawMessage `json:"domainRules"`
		Encoding []json.RawMessage `json:"encodingRules"`
	} `json:"ruleSet"`
}

var (
	errNotFound = errors.New("not found in the registry")
	errTooLarge = fmt.Errorf("larger than %d MiB", maxResponse>>20)
	// errOutage marks the errors that may pass.
	errOutage error = records.Postponed{Err: recordview.ErrRegistry}
)

// byVersion takes a number or "latest". The entry's subject has the context in which the registry has found it.
func (r *Registry) byVersion(ctx context.Context, subject, version string) (entry, error) {
	if strings.Trim(subject, ".") == "" {
		return entry{}, errNotFound
	}
	// Karapace reads a plus sign as a blank. A colon stays, because Confluent's older servers miss an escaped context.
	escaped := strings.ReplaceAll(url.PathEscape(subject), "+", "%2B")
	e, err := r.schema(ctx, "/subjects/"+escaped+"/versions/"+version)
	if contextOf(e.Subject) == "" {
		e.Subject = subject
	}
	return e, err
}

func (r *Registry) schema(ctx context.Context, path string) (entry, error) {
	return get(ctx, r, path, func(e entry) bool { return e.Text != "" })
}

// get asks one server after another, until one knows the answer.
func get[T any](ctx context.Context, r *Registry, path string, complete func(T) bool) (answer T, err error) {
	for _, server := range r.servers {
		answer = *new(T)
		ended := waiting.For(ctx, "a response from the schema registry")
		err = explain(server.Do(ctx, http.MethodGet, path, nil, &answer))
		if ended(!errors.Is(err, recordview.ErrRegistry)); err == nil && !complete(answer) {
			err = fmt.Errorf("%w: the answer to GET %s has no schema: is the URL that of a registry?",
				recordview.ErrRegistry, path)
		}
		if ctx.Err() != nil {
			return answer, ctx.Err()
		} else if !errors.Is(err, recordview.ErrRegistry) {
			break
		}
	}
	return answer, err
}

// explain believes that a schema does not exist only if the answer has a registry's code for that. A proxy or a wrong
// path also gives 404.
func explain(err error) error {
	refusal, answered := errors.AsType[*sr.ResponseError](err)
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*http.MaxBytesError)):
		return errTooLarge
	case errors.As(err, new(*json.SyntaxError)), errors.As(err, new(*json.UnmarshalTypeError)):
		return fmt.Errorf("%w: %w: is the URL that of a registry?", recordview.ErrRegistry, err)
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("%w: its port does not answer with TLS: is the URL http://?", recordview.ErrRegistry)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w: %w", recordview.ErrRegistry, cmp.Or(errors.Unwrap(err), err))
	case !answered:
		return fmt.Errorf("%w: %w", errOutage, cmp.Or(errors.Unwrap(err), err))
	}
	text := fmt.Sprintf("GET %s: %d %s", refusal.URL, refusal.StatusCode, http.StatusText(refusal.StatusCode))
	if refusal.ErrorCode != 0 {
		text += fmt.Sprintf(": %.200s", refusal.Message)
	}
	switch status := refusal.StatusCode; {
	case status == http.StatusNotFound && refusal.ErrorCode/100 == http.StatusNotFound:
		return errNotFound
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return fmt.Errorf("%w: %s", recordview.ErrRegistryAuth, text)
	case status >= http.StatusInternalServerError && status != http.StatusNotImplemented,
		status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return fmt.Errorf("%w: %s", errOutage, text)
	}
	return fmt.Errorf("%w: %s: is the URL that of a registry?", recordview.ErrRegistry, text)
}
