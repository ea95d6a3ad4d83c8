package adminapi

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Over real TLS connections, the trail receives an admin's change, a viewer's attempt and a client without a
// certificate. It never receives a credential.
func TestAudit_NamesTheOperatorAndNoSecret(t *testing.T) {
	ca, err := tlsid.NewAuthority("c", time.Hour, time.Now())
	must(t, err)
	var log strings.Builder
	var logging sync.Mutex
	trail := audit.New(hclog.New(&hclog.LoggerOptions{Output: &log, Mutex: &logging}))
	defer trail.Flush()
	server := NewServer(Guard{}, trail)
	SetPassword.Handle(server, func(context.Context, PasswordRequest) (*UserDetail, error) { return &UserDetail{}, nil })
	port, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l := Serve(port, identity(t, ca, tlsid.Subject{Role: tlsid.Node, Name: "a"}), server, hclog.NewNullLogger())
	defer func() { must(t, l.Close(context.Background())) }()

	secret, err := credential.New(credential.Mechanisms[0], "password")
	must(t, err)
	for _, s := range []tlsid.Subject{{Role: tlsid.Operator, Name: "ann"}, {Role: tlsid.Viewer, Name: "vic"}} {
		c := NewClient(l.Addr().String(), identity(t, ca, s))
		_, err := SetPassword.Call(t.Context(), c, PasswordRequest{"alice", []credential.Credential{secret}})
		c.Close()
		var refusal *Error
		if s.Role == tlsid.Operator {
			must(t, err)
		} else if !errors.As(err, &refusal) || refusal.Code != CodeNotAllowed {
			t.Errorf("a viewer changes a password: got %v, want %s", err, CodeNotAllowed)
		}
	}
	cert, key, err := ca.IssueClient("billing", time.Hour, time.Now())
	must(t, err)
	roleless, err := tls.X509KeyPair(cert, key)
	must(t, err)
	stranger := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true,
		Certificates: []tls.Certificate{roleless}}}}
	if resp, err := stranger.Get("https://" + l.Addr().String() + "/healthz"); err == nil {
		_ = resp.Body.Close()
		t.Fatalf("a Kafka client's certificate received %s", resp.Status)
	}
	logged := func() string {
		logging.Lock()
		defer logging.Unlock()
		return log.String()
	}
	for end := time.Now().Add(time.Minute); !strings.Contains(logged(), "TLS handshake") && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	const call = `address="127.0.0.1" request="POST /v1/user/password" resource="User:alice"`
	for _, want := range []string{
		`result=ok count=1 principal="Operator:ann" ` + call + "\n",
		`result=denied count=1 principal="Operator:vic" ` + call,
		`result=unauthenticated count=1 principal="Operator:ANONYMOUS" address="127.0.0.1" request="TLS handshake"`,
		`certificate of \"billing\" is for a Kafka client`,
	} {
		if !strings.Contains(logged(), want) {
			t.Errorf("the audit trail lacks %s:\n%s", want, logged())
		}
	}
	if strings.Contains(logged(), base64.StdEncoding.EncodeToString(secret.StoredKey)) {
		t.Errorf("the audit trail has a key:\n%s", logged())
	}
}

// A setting that vtop refuses may be a password that was meant for another program.
func TestAudit_HasOnlyAcceptedSettings(t *testing.T) {
	var log strings.Builder
	server := NewServer(Guard{}, audit.New(hclog.New(&hclog.LoggerOptions{Output: &log})))
	check := func(settings map[string]string) error {
		if settings["retention.ms"] == "" {
			return Errorf(CodeInvalid, "unknown key")
		}
		return nil
	}
	CreateTopic.Handle(server, func(_ context.Context, r CreateTopicRequest) (*TopicDetail, error) {
		return &TopicDetail{}, check(r.Config)
	})
	ConfigureTopic.Handle(server, func(_ context.Context, r ConfigureTopicRequest) (*Topic, error) {
		return &Topic{}, check(r.Set)
	})
	port, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l := Serve(port, nil, server, hclog.NewNullLogger())
	c := NewClient(l.Addr().String(), nil)
	for _, settings := range []map[string]string{{"sasl.jaas.config": "hunter2"}, {"retention.ms": "12345"}} {
		_, _ = CreateTopic.Call(t.Context(), c, CreateTopicRequest{Name: "t", Ranges: 1, Config: settings})
		_, _ = ConfigureTopic.Call(t.Context(), c, ConfigureTopicRequest{TopicRequest: TopicRequest{"t"}, Set: settings})
	}
	c.Close()
	must(t, l.Close(context.Background()))
	text := log.String()
	if strings.Contains(text, "hunter2") || strings.Count(text, "sasl.jaas.config") != 2 ||
		strings.Count(text, `retention.ms\":\"12345`) != 2 {
		t.Errorf("the audit trail has:\n%s", text)
	}
}
