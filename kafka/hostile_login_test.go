package kafka

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/sweeptest"
)

func (c *rawConn) closedWithoutResponse(t testing.TB) {
	t.Helper()
	if n, err := io.Copy(io.Discard, c.r); n > 0 || isTimeout(err) {
		t.Fatalf("got %d bytes and %v, want a closed connection", n, err)
	}
}

func TestHostileLogin_NoRequestIsServedBeforeTheLogin(t *testing.T) {
	t.Parallel()
	c := newLoginCluster(t, nil)
	before := c.nodes[0].State()
	steps := []kmsg.Request{handshakeRequest(1, "SCRAM-SHA-256"), authenticateRequest("n,,n=ann,r=x")}
	for _, a := range apiTable {
		if a.isSASL() || a.key == kmsg.ApiVersions {
			continue
		}
		for n := range len(steps) + 1 {
			conn := dial(t, c.nodes[0])
			for _, step := range steps[:n] {
				conn.ask(t, step)
			}
			conn.send(t, sampleRequest(c.fakeCluster, a.key, a.max, ""))
			conn.closedWithoutResponse(t)
		}
	}
	conn, wrong := dial(t, c.nodes[0]), authenticateRequest("\x00ann\x00wrong")
	conn.ask(t, handshakeRequest(1, "PLAIN"))
	conn.send(t, wrong, produceRequest(9, -1, "t", 0, oneBatch("x", nil)))
	conn.receive(t, wrong)
	conn.closedWithoutResponse(t)
	if c.appends.Load() > 0 || c.fetches.Load() > 0 || c.nodes[0].State() != before {
		t.Error("a request had an effect")
	}
}

func TestHostileLogin_HugeMessages(t *testing.T) {
	c := newLoginCluster(t, nil)
	conn := dial(t, c.nodes[0])
	resp := conn.logIn(t, oauth.Auth{Token: strings.Repeat("x", 1<<20)}.AsMechanism())
	if resp.ErrorCode != kerr.SaslAuthenticationFailed.Code || !strings.Contains(*resp.ErrorMessage, "the limit is") {
		t.Errorf("a token of 1 MiB: got %+v", resp)
	}
	conn.closed(t)
	// The server must refuse these without waiting for their bytes.
	for _, first := range []kmsg.Request{kmsg.NewPtrApiVersionsRequest(), handshakeRequest(0, "PLAIN")} {
		for key, size := range map[kmsg.Key]uint32{kmsg.ApiVersions: 64 << 10, kmsg.SASLHandshake: 64 << 10,
			kmsg.SASLAuthenticate: maxDiscard + 1, kmsg.Produce: 1 << 20} {
			conn := dial(t, c.nodes[0])
			conn.ask(t, first)
			head := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(nil, size), uint16(key))
			conn.Write(append(binary.BigEndian.AppendUint16(head, uint16(rowOf(key).max)), make([]byte, minFrame)...))
			conn.closedWithoutResponse(t)
		}
	}
}

func TestHostileLogin_WaitingClientsAreLimited(t *testing.T) {
	ann := withPassword("ann", annsPassword)[0]
	c := newLoginCluster(t, func(cfg *Config) { cfg.MaxConnections = 2 })
	working, silent := c.loggedIn(t, ann), dial(t, c.nodes[0])
	silent.ask(t, kmsg.NewPtrApiVersionsRequest())
	c.loggedIn(t, ann) // takes the place of the silent one
	silent.closed(t)
	working.ask(t, fetchRequest(12, "t", 0, 0))

	chatty := dial(t, newLoginCluster(t, nil).nodes[0])
	chatty.send(t, slices.Repeat([]kmsg.Request{kmsg.NewPtrApiVersionsRequest()}, maxLoginRequests+1)...)
	chatty.closed(t)

	dial(t, newLoginCluster(t, func(cfg *Config) { cfg.Logins.Timeout = time.Millisecond }).nodes[0]).closed(t)
}

// The guesses come from many addresses, because one address would need 1,000 seconds: see TestThrottle in auth.
func TestHostileLogin_TenThousandWrongPasswords(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("this test needs all of 127.0.0.0/8")
	}
	c := newLoginCluster(t, nil)
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	waves := sweeptest.Size(t, 5, 25)
	for wave := range waves {
		conns := make([]*rawConn, 400)
		for i := range conns {
			conns[i] = guessFrom(t, c, net.IPv4(127, byte(1+wave), byte(i/200), byte(1+i%200)), []string{"ann", "eve"}[i%2])
		}
		for _, conn := range conns {
			_, r := conn.receive(t, authenticateRequest(""))
			if resp := r.(*kmsg.SASLAuthenticateResponse); resp.ErrorCode != kerr.SaslAuthenticationFailed.Code ||
				*resp.ErrorMessage != "authentication failed: invalid user name or password" {
				t.Fatalf("got code %d and %q", resp.ErrorCode, *resp.ErrorMessage)
			}
			conn.closedWithoutResponse(t)
			conn.Close()
		}
		c.loggedIn(t, withPassword("ann", annsPassword)[0]).Close()
	}
	grown := heap() - before
	c.audited.mu.Lock()
	lines := strings.Count(c.audited.text.String(), "\n")
	c.audited.mu.Unlock()
	t.Logf("the heap grew by %d KiB, and the audit trail has %d lines", grown>>10, lines)
	if failed := c.logins("SCRAM-SHA-256", "plaintext", "failed"); int(failed) != 400*waves || grown > 32<<20 ||
		lines > 5000 {
		t.Errorf("counted %.0f failures; want %d, at most 32 MiB and at most 5000 lines", failed, 400*waves)
	}
}

// guessFrom sends a wrong SCRAM proof, and does not wait for the response.
func guessFrom(t *testing.T, c *loginCluster, from net.IP, name string) *rawConn {
	nc, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}).Dial("tcp", c.nodes[0].addr)
	mustSucceed(t, err)
	nc.SetDeadline(time.Now().Add(hangTimeout))
	conn, first := &rawConn{Conn: nc, r: bufio.NewReader(nc)}, authenticateRequest("n,,n="+name+",r=x")
	conn.send(t, handshakeRequest(1, "SCRAM-SHA-256"), first)
	conn.frame(t)
	_, resp := conn.receive(t, first)
	nonce, _, _ := strings.Cut(string(resp.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes), ",")
	proof := base64.StdEncoding.EncodeToString(make([]byte, 32))
	conn.send(t, authenticateRequest(fmt.Sprintf("c=biws,%s,p=%s", nonce, proof)))
	return conn
}

// longPoll sends a fetch that waits longer than the test does.
func (c *rawConn) longPoll(t testing.TB) {
	req := fetchRequest(12, "t", 0, 0)
	req.MaxWaitMillis = int32(2 * hangTimeout.Milliseconds())
	c.send(t, req)
}

func TestHostileLogin_SessionsEndWithTheUser(t *testing.T) {
	for name, revoke := range map[string]func(*loginCluster){
		"deleted": func(c *loginCluster) {
			c.mustApply(&fsm.AlterUsers{Items: []fsm.UserChange{{Name: "ann", Delete: credential.Mechanisms}}})
		},
		"new password": func(c *loginCluster) { c.setUser("ann", "new") },
	} {
		c := newLoginCluster(t, nil)
		c.setUser("bob", "bob's")
		ann := withPassword("ann", annsPassword)
		idle, polling, bob := c.loggedIn(t, ann[2]), c.loggedIn(t, ann[1]), c.loggedIn(t, withPassword("bob", "bob's")[0])
		polling.longPoll(t)
		eventually(t, "the fetch waits", func() bool { return c.watched.Load() > 0 })
		revoke(c)
		idle.closedWithoutResponse(t)
		polling.closed(t)
		bob.ask(t, fetchRequest(12, "t", 0, 0))
		if dial(t, c.nodes[0]).logIn(t, ann[0]).ErrorCode != kerr.SaslAuthenticationFailed.Code {
			t.Errorf("%s: the old password still works", name)
		}
		eventually(t, "the audit trail has the reason", func() bool { return c.audited.has("User:ann", "was deleted") })
	}
}

func TestHostileLogin_SessionEndsWithTheToken(t *testing.T) {
	t.Parallel()
	c := newLoginCluster(t, nil)
	lasting := oauth.Auth{Token: c.token("ann")}.AsMechanism()
	c.loggedIn(t, lasting) // loads the keys
	c.provider.AccessTTL = 4 * time.Second
	token := c.token("ann")
	brief := oauth.Auth{Token: token}.AsMechanism()
	renewed, idle, polling := c.loggedIn(t, brief), c.loggedIn(t, brief), c.loggedIn(t, brief)
	renewed.logIn(t, lasting)
	polling.longPoll(t)
	idle.closedWithoutResponse(t)
	polling.closed(t)
	renewed.ask(t, fetchRequest(12, "t", 0, 0))
	eventually(t, "the audit trail has the reason", func() bool { return c.audited.has("User:ann", "session expired") })
	if c.audited.has("result=unauthenticated") {
		t.Error("an expired session counts as a failed login, so idle clients would raise VtopRequestsRefused")
	}

	conn := dial(t, c.nodes[0])
	conn.ask(t, handshakeRequest(1, "OAUTHBEARER"))
	conn.ask(t, authenticateRequest("n,,\x01auth=Bearer "+token+"\x01\x01"))
	resp := conn.ask(t, authenticateRequest("\x01")).(*kmsg.SASLAuthenticateResponse)
	if resp.ErrorCode != kerr.SaslAuthenticationFailed.Code || !strings.Contains(*resp.ErrorMessage, "expired at") {
		t.Errorf("the expired token: got %+v", resp)
	}
}

// A client must not be able to keep unused connections for the time after its certificate has expired.
func TestHostileLogin_ConnectionEndsWithTheCertificate(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t)
	c := newLoginCluster(t, func(cfg *Config) { cfg.TLS = serverTLS(t, ca, ClientAuthRequire) })
	pair, err := tls.X509KeyPair(ca.issue("client", 4*time.Second))
	mustSucceed(t, err)
	cfg := ca.client(nil)
	cfg.Certificates = []tls.Certificate{pair}
	var conns []*rawConn
	for _, first := range []kmsg.Request{fetchRequest(12, "t", 0, 0), kmsg.NewPtrApiVersionsRequest()} {
		nc, err := tls.Dial("tcp", c.nodes[0].addr, cfg)
		mustSucceed(t, err)
		defer nc.Close()
		nc.SetDeadline(time.Now().Add(hangTimeout))
		conn := &rawConn{Conn: nc, r: bufio.NewReader(nc)}
		conn.ask(t, first)
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		conn.closedWithoutResponse(t)
	}
}

// FuzzLogin sends arbitrary bytes to a port that requires a login. They must not get a session.
func FuzzLogin(f *testing.F) {
	c := newLoginCluster(f, func(cfg *Config) { cfg.Logins.Timeout = time.Millisecond }) // cuts the delays short
	for mechanism, message := range map[string]string{"PLAIN": "\x00ann\x00x", "SCRAM-SHA-512": "n,,n=ann,r=x",
		"OAUTHBEARER": "n,,\x01auth=Bearer e30.e30.e30\x01\x01"} {
		then := encodeRequest(fetchRequest(12, "t", 0, 0), 3)
		f.Add(slices.Concat(encodeRequest(handshakeRequest(1, mechanism), 1),
			encodeRequest(authenticateRequest(message), 2), then))
		f.Add(slices.Concat(encodeRequest(handshakeRequest(0, mechanism), 1),
			binary.BigEndian.AppendUint32(nil, uint32(len(message))), []byte(message), then))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		conn := c.nodes[0].server.firstPortConn(nullConn{bytes.NewReader(sent)}, "192.0.2.1")
		conn.serve()
		if conn.session.identity.Load() != nil || c.fetches.Load()+c.appends.Load() > 0 {
			t.Fatal("the client was served")
		}
	})
}
