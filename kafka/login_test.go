package kafka

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/oauth2-proxy/mockoidc"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/fsm"
)

const annsPassword = "correct horse"

// loginCluster is one node with all SASL mechanisms, an identity provider, the topic "t", and the user ann.
type loginCluster struct {
	*fakeCluster
	provider *mockoidc.MockOIDC
	audited  *auditText
}

func newLoginCluster(t testing.TB, edit func(*Config)) *loginCluster {
	t.Helper()
	provider, err := mockoidc.Run()
	mustSucceed(t, err)
	t.Cleanup(func() { provider.Shutdown() })
	if _, err := provider.Keypair.KeyID(); err != nil { // its first call writes, without a lock
		t.Fatal(err)
	}
	tokens, err := auth.NewTokens(auth.TokenConfig{JWKS: provider.JWKSEndpoint(), Issuer: provider.Issuer(),
		Audiences: []string{provider.ClientID}, PrincipalClaim: "sub"})
	mustSucceed(t, err)
	c := &loginCluster{provider: provider, audited: new(auditText)}
	c.fakeCluster = newFakeCluster(t, 1, func(cfg *Config) {
		cfg.Logins = Logins{Mechanisms: auth.Mechanisms, SecretsWithoutTLS: true, Tokens: tokens, Timeout: 2 * hangTimeout}
		cfg.Audit = audit.New(hclog.New(&hclog.LoggerOptions{Output: c.audited}))
		cfg.FrameTimeout = 2 * hangTimeout // no timeout may close a connection that a test waits for
		if edit != nil {
			edit(cfg)
		}
	})
	c.topic("t", 1)
	c.setUser("ann", annsPassword)
	return c
}

func (c *fakeCluster) setUser(name, password string) {
	change := fsm.UserChange{Name: name}
	for _, m := range credential.Mechanisms {
		cred, err := credential.New(m, password)
		mustSucceed(c.t, err)
		change.Set = append(change.Set, cred)
	}
	c.mustApply(&fsm.AlterUsers{Items: []fsm.UserChange{change}})
}

// allowOnly enforces ACLs that give everything to one principal, and nothing to others.
func (c *fakeCluster) allowOnly(t *testing.T, principal string) {
	entries := allExcept(t)
	for i := range entries {
		entries[i].Principal = principal
	}
	c.enforce(entries...)
}

// token gets an access token from the identity provider's token endpoint.
func (c *loginCluster) token(subject string) string {
	p := c.provider
	session, err := p.SessionStore.NewSession("profile", "", &mockoidc.MockUser{Subject: subject}, "", "")
	mustSucceed(c.t, err)
	resp, err := http.PostForm(p.TokenEndpoint(), url.Values{"client_id": {p.ClientID},
		"client_secret": {p.ClientSecret}, "grant_type": {"authorization_code"}, "code": {session.SessionID}})
	mustSucceed(c.t, err)
	defer resp.Body.Close()
	defer http.DefaultClient.CloseIdleConnections()
	body, _ := io.ReadAll(resp.Body)
	_, token, found := strings.Cut(string(body), `"access_token":"`)
	if !found {
		c.t.Fatalf("no token in %s", body)
	}
	token, _, _ = strings.Cut(token, `"`)
	return token
}

func (c *fakeCluster) logins(mechanism, transport, result string) float64 {
	return testutil.ToFloat64(c.nodes[0].server.metrics.logins.WithLabelValues(mechanism, transport, result))
}

func withPassword(name, password string) []sasl.Mechanism {
	s := scram.Auth{User: name, Pass: password}
	return []sasl.Mechanism{s.AsSha256Mechanism(), s.AsSha512Mechanism(),
		plain.Auth{User: name, Pass: password}.AsMechanism()}
}

// writeOne produces one record to "t" with a new client.
func (c *fakeCluster) writeOne(t testing.TB, opts ...kgo.Opt) error {
	cl := newClient(t, c.seeds(), append(opts, kgo.ProducerLinger(0))...)
	defer cl.Close()
	if err := cl.Ping(testContext(t)); err != nil {
		return err
	}
	return cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).FirstErr()
}

func handshakeRequest(version int16, mechanism string) *kmsg.SASLHandshakeRequest {
	return &kmsg.SASLHandshakeRequest{Version: version, Mechanism: mechanism}
}

func authenticateRequest(message string) *kmsg.SASLAuthenticateRequest {
	return &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte(message)}
}

// logIn runs a SASL exchange, and returns its last response.
func (c *rawConn) logIn(t testing.TB, m sasl.Mechanism) *kmsg.SASLAuthenticateResponse {
	t.Helper()
	if code := c.ask(t, handshakeRequest(1, m.Name())).(*kmsg.SASLHandshakeResponse).ErrorCode; code != 0 {
		return &kmsg.SASLAuthenticateResponse{ErrorCode: code}
	}
	session, message, err := m.Authenticate(context.Background(), "")
	for done := false; err == nil; {
		resp := c.ask(t, authenticateRequest(string(message))).(*kmsg.SASLAuthenticateResponse)
		if resp.ErrorCode != 0 {
			return resp
		}
		if done, message, err = session.Challenge(resp.SASLAuthBytes); done && err == nil {
			return resp
		}
	}
	t.Fatal(err)
	return nil
}

func (c *fakeCluster) loggedIn(t testing.TB, m sasl.Mechanism) *rawConn {
	t.Helper()
	conn := dial(t, c.nodes[0])
	if resp := conn.logIn(t, m); resp.ErrorCode != 0 {
		t.Fatalf("%s: %v", m.Name(), kerr.ErrorForCode(resp.ErrorCode))
	}
	return conn
}

func serverTLS(t testing.TB, ca *testCA, clients ClientAuth) *TLS {
	files := ca.files("server")
	if clients == ClientAuthNone {
		files.CA = ""
	}
	set, err := LoadTLS(files, clients)
	mustSucceed(t, err)
	return set
}

func TestLogin_EveryMechanismOverTLS(t *testing.T) {
	ca := newTestCA(t)
	c := newLoginCluster(t, func(cfg *Config) {
		cfg.TLS, cfg.Logins.SecretsWithoutTLS = serverTLS(t, ca, ClientAuthNone), false
	})
	c.allowOnly(t, "User:ann")
	secure, token := kgo.DialTLSConfig(ca.client(nil)), c.token("ann")
	for _, m := range append(withPassword("ann", annsPassword), oauth.Auth{Token: token}.AsMechanism()) {
		if err := c.writeOne(t, secure, kgo.SASL(m)); err != nil {
			t.Errorf("%s: %v", m.Name(), err)
		}
	}
	err := c.writeOne(t, secure, kgo.SASL(oauth.Auth{Token: c.token("bob")}.AsMechanism()))
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("bob's token: got %v, want no access to ann's topic", err)
	}
	for _, m := range withPassword("ann", "battery staple") {
		if err := c.writeOne(t, secure, kgo.SASL(m)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s with a wrong password: got %v", m.Name(), err)
		}
	}
	if !c.audited.has("unauthenticated", "User:ann", "127.0.0.1") {
		t.Error("the failed logins are not in the audit trail")
	}
	if c.audited.has(annsPassword) || c.audited.has("battery staple") || c.audited.has(token) {
		t.Error("the audit trail contains a secret")
	}
}

// librdkafka before 2.6.1 sends its nonce twice.
func TestLogin_Kcat(t *testing.T) {
	c := newLoginCluster(t, nil)
	c.allowOnly(t, "User:ann")
	for _, m := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"} {
		if out := kcat(t, nil, "-L", "-m", "60", "-b", c.nodes[0].addr, "-X", "security.protocol=SASL_PLAINTEXT", "-X",
			"sasl.mechanism="+m, "-X", "sasl.username=ann", "-X", "sasl.password="+annsPassword); !strings.Contains(
			string(out), `topic "t"`) {
			t.Errorf("%s: kcat does not see the topic:\n%s", m, out)
		}
	}
}

func TestLogin_BareMessagesAfterHandshakeV0(t *testing.T) {
	c := newLoginCluster(t, nil)
	for _, m := range withPassword("ann", annsPassword) {
		conn := dial(t, c.nodes[0])
		conn.ask(t, handshakeRequest(0, m.Name()))
		session, message, err := m.Authenticate(t.Context(), "")
		for done := false; !done && err == nil; {
			conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
			var n uint32
			mustSucceed(t, binary.Read(conn.r, binary.BigEndian, &n))
			reply := make([]byte, n)
			io.ReadFull(conn.r, reply)
			done, message, err = session.Challenge(reply)
		}
		if code := fetched(conn.ask(t, fetchRequest(12, "t", 0, 0))).ErrorCode; err != nil || code != 0 {
			t.Errorf("%s: %v, then a fetch got code %d", m.Name(), err, code)
		}
	}
}

func TestLogin_OnePortServesAllKindsOfClients(t *testing.T) {
	ca := newTestCA(t)
	c := newLoginCluster(t, func(cfg *Config) {
		cfg.TLS = serverTLS(t, ca, ClientAuthRequest)
		cfg.Logins.AllowAnonymous, cfg.Logins.AllowPlaintext, cfg.Logins.SecretsWithoutTLS = true, true, false
		cfg.Logins.Rules, _ = auth.ParseRules("RULE:CN=(.*)/$1/U")
	})
	ann, certificate := withPassword("ann", annsPassword), kgo.DialTLSConfig(ca.client(ca))
	for i, tc := range []struct {
		principal string
		opts      []kgo.Opt
	}{
		{acl.Anonymous, nil},
		{acl.Anonymous, []kgo.Opt{kgo.DialTLSConfig(ca.client(nil))}},
		{"User:CLIENT", []kgo.Opt{certificate}},
		{"User:ann", []kgo.Opt{kgo.SASL(ann[0])}},
		{"User:ann", []kgo.Opt{certificate, kgo.SASL(ann[2])}},
	} {
		c.allowOnly(t, tc.principal)
		if err := c.writeOne(t, tc.opts...); err != nil {
			t.Errorf("client %d is not %s: %v", i, tc.principal, err)
		}
	}
	conn := dial(t, c.nodes[0])
	wantCode(t, "PLAIN without TLS", conn.logIn(t, ann[2]).ErrorCode, kerr.UnsupportedSaslMechanism)
	conn.send(t, fetchRequest(12, "t", 0, 0)) // it must not become anonymous now
	conn.closedWithoutResponse(t)
}

func TestLogin_CertificateInsteadOfSASL(t *testing.T) {
	for rules, accepted := range map[string]bool{"": true, "RULE:CN=other/other/": false} {
		ca := newTestCA(t)
		c := newLoginCluster(t, func(cfg *Config) {
			cfg.TLS = serverTLS(t, ca, ClientAuthRequest)
			cfg.Logins.Rules, _ = auth.ParseRules(rules)
		})
		c.allowOnly(t, "User:CN=client")
		if err := c.writeOne(t, kgo.DialTLSConfig(ca.client(ca))); (err == nil) != accepted ||
			c.audited.has("no principal rule matches") == accepted {
			t.Errorf("rules %q: got %v", rules, err)
		}
		if c.writeOne(t, kgo.DialTLSConfig(ca.client(nil))) == nil || !c.audited.has("without logging in") {
			t.Error("a client without a certificate was not refused")
		}
	}
}

func TestLogin_RefusedCertificateIsAudited(t *testing.T) {
	ca := newTestCA(t)
	c := newLoginCluster(t, func(cfg *Config) { cfg.TLS = serverTLS(t, ca, ClientAuthRequire) })
	if pings(t, c.fakeCluster, ca.client(newTestCA(t))) {
		t.Fatal("a certificate of another CA was accepted")
	}
	eventually(t, "the audit event", func() bool { return c.audited.has("result=unauthenticated", "TLS handshake") })
}

func TestTLS_RefusesWeakCipherSuites(t *testing.T) {
	ca := newTestCA(t)
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.TLS = serverTLS(t, ca, ClientAuthNone) })
	for suite, want := range map[uint16]bool{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: true,
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA: false} {
		cfg := ca.client(nil)
		cfg.MaxVersion, cfg.CipherSuites = tls.VersionTLS12, []uint16{suite}
		if got := pings(t, c, cfg); got != want {
			t.Errorf("%s: accepted is %t", tls.CipherSuiteName(suite), got)
		}
	}
}

func TestLogin_Reauthentication(t *testing.T) {
	c := newLoginCluster(t, func(cfg *Config) { cfg.Logins.MaxReauth = time.Hour })
	c.setUser("bob", "bob's")
	ann := withPassword("ann", annsPassword)
	conn := c.loggedIn(t, ann[0])
	resp := conn.logIn(t, ann[0])
	if left := time.Duration(resp.SessionLifetimeMillis) * time.Millisecond; resp.ErrorCode != 0 || left > time.Hour ||
		left < time.Hour-hangTimeout {
		t.Errorf("got code %d and a lifetime of %s, want an hour", resp.ErrorCode, left)
	}
	wantCode(t, "a fetch afterwards", fetched(conn.ask(t, fetchRequest(12, "t", 0, 0))).ErrorCode, nil)
	for name, m := range map[string]sasl.Mechanism{"another user": withPassword("bob", "bob's")[0],
		"another mechanism": ann[1], "a wrong password": withPassword("ann", "x")[0]} {
		conn := c.loggedIn(t, ann[0])
		if conn.logIn(t, m).ErrorCode == 0 {
			t.Errorf("%s was accepted", name)
		}
		conn.closed(t)
	}
}

func TestLogin_ClientRenewsItsSession(t *testing.T) {
	t.Parallel()
	c := newLoginCluster(t, func(cfg *Config) { cfg.Logins.MaxReauth = 2 * time.Second })
	var tokens atomic.Int64
	token := c.token("ann")
	cl := newClient(t, c.seeds(), kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		tokens.Add(1)
		return oauth.Auth{Token: token}, nil
	})), kgo.WithHooks(connectHook{&tokens}))
	eventually(t, "the client logs in more often than it connects", func() bool {
		mustSucceed(t, cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).FirstErr())
		return tokens.Load() > 0
	})
}

// connectHook subtracts one for each new connection.
type connectHook struct{ n *atomic.Int64 }

func (h connectHook) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) { h.n.Add(-1) }

// A client takes any error code as permanent, so it must get none.
func TestLogin_NodeThatIsNotReadyRefusesNobody(t *testing.T) {
	t.Parallel()
	c := newLoginCluster(t, nil)
	c.set(func(c *fakeCluster) { c.notReady = true })
	for mechanism, message := range map[string]string{"PLAIN": "\x00new\x00x", "SCRAM-SHA-256": "n,,n=new,r=x"} {
		conn := dial(t, c.nodes[0])
		conn.ask(t, handshakeRequest(1, mechanism))
		conn.send(t, authenticateRequest(message))
		conn.closedWithoutResponse(t)
	}
}

func TestUsers_CreateDescribeDelete(t *testing.T) {
	c := newLoginCluster(t, nil)
	ctx, adm := testContext(t), kadm.NewClient(newClient(t, c.seeds(), kgo.SASL(withPassword("ann", annsPassword)[0])))
	bob := kadm.UpsertSCRAM{User: "bob", Mechanism: kadm.ScramSha512, Iterations: 8192, Password: "bob's"}
	alter := func(del []kadm.DeleteSCRAM, want error, set ...kadm.UpsertSCRAM) {
		t.Helper()
		if got, err := adm.AlterUserSCRAMs(ctx, del, set); err != nil || len(got) != 1 || got["bob"].Err != want {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	}
	remove := []kadm.DeleteSCRAM{{User: "bob", Mechanism: kadm.ScramSha512}}
	alter(remove, kerr.ResourceNotFound)
	alter(nil, kerr.DuplicateResource, bob, bob)
	alter(nil, kerr.UnacceptableCredential, kadm.UpsertSCRAM{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096,
		Salt: []byte("salt"), SaltedPassword: []byte("short")})
	alter(nil, nil, bob)
	alter(remove, kerr.DuplicateResource, bob)
	users, err := adm.DescribeUserSCRAMs(ctx)
	if infos := users["bob"].CredInfos; err != nil || len(users) != 2 || len(infos) != 1 || infos[0].Iterations != 8192 {
		t.Errorf("described %+v, %v", users, err)
	}
	c.loggedIn(t, withPassword("bob", "bob's")[2])
	conn := c.loggedIn(t, withPassword("bob", "bob's")[1])
	alter(remove, nil)
	conn.closed(t)
	if !c.audited.has("change:", "User:ann", "User:bob", "set SCRAM-SHA-512") {
		t.Error("the new user is not in the audit trail")
	}
}

func TestUsers_ChangingTheOwnPasswordEndsTheSessionAfterTheResponse(t *testing.T) {
	c := newLoginCluster(t, nil)
	client, server := c.loggedIn(t, withPassword("ann", annsPassword)[0]), c.nodes[0].server
	server.mu.Lock()
	own := slices.Collect(maps.Keys(server.conns))[0]
	server.mu.Unlock()
	done := own.session.spare(own.server.node.State, own.opened)
	c.setUser("ann", "new")
	server.closeEndedSessions()
	client.ask(t, kmsg.NewPtrApiVersionsRequest())
	done()
	own.session.spare(own.server.node.State, own.opened) // too late
	client.closed(t)
}

// A restarted node is listed in Metadata shortly before it has contact with the Raft leader.
func TestLogin_WaitsForANodeThatIsAboutToBeReady(t *testing.T) {
	c := newLoginCluster(t, func(cfg *Config) { cfg.LeaderWait = hangTimeout })
	c.set(func(c *fakeCluster) { c.notReady = true })
	defer time.AfterFunc(100*time.Millisecond, func() { c.set(func(c *fakeCluster) { c.notReady = false }) }).Stop()
	c.loggedIn(t, withPassword("ann", annsPassword)[1])
}

func TestSession_EndsWithItsCertificateEvenWithoutALogin(t *testing.T) {
	var s session
	now := time.Now()
	s.certificateExpires.Store(&now)
	for age, want := range map[time.Duration]string{0: "", time.Second: "expired"} {
		if got, _ := s.ended(nil, now, now.Add(age)); got != want {
			t.Errorf("%s after the expiry: got %q, want %q", age, got, want)
		}
	}
}
