//go:build cluster

package cluster

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/test/harness"
)

// An operator's daily jobs, with the real commands on an open cluster. The stuck group runs in the background of the
// others, because the status reports it only after half a minute.
func TestDaily_Jobs(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady}), user: "ANONYMOUS"}
	stuck := d.stickGroup()
	d.allJobs()
	d.run("compacted ranges", daily.compactedRanges)
	d.run("a million records", daily.copyMillion)
	d.want(0, "wrote", "", "topic produce stuck --value x")
	d.eventually(`group stuck has been rebalancing for \w+, and waits for client "sleeper" on 127.0.0.1 to join again\s+`+
		`To do: restart that client`, "status --all")
	stuck()
	d.run("failures", daily.failures)
}

// The same jobs as a user with a password, over TLS and under ACLs. Then the other logins, and what is refused.
func TestDaily_JobsWithLoginsAndACLs(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for _, args := range []string{"init", "issue kafka --host 127.0.0.1", "issue carol --client"} {
		if out, err := exec.Command(harness.Binary(t, "vtopctl"), strings.Fields("cert "+args+" --dir "+dir)...).
			CombinedOutput(); err != nil {
			t.Fatalf("cert %s: %v: %s", args, err, out)
		}
	}
	d := daily{t: t, user: "alice"}
	d.writeToken(path("jwks"), path("token"), "tina")
	d.ok(os.WriteFile(path("password"), []byte("\xef\xbb\xbf"+testPassword+"\r\n"), 0o600))
	d.c = harness.Start(t, harness.Options{Nodes: 3, TLS: true, Flags: append([]string{
		"--kafka-tls-cert", path("kafka.crt"), "--kafka-tls-key", path("kafka.key"), "--kafka-tls-ca", path("ca.crt"),
		"--kafka-client-auth", "request", "--kafka-principal-rules", "RULE:^.*CN=([^,]*).*$/$1/",
		"--kafka-sasl-mechanisms", "SCRAM-SHA-256,PLAIN,OAUTHBEARER",
		"--oauth-jwks", path("jwks"), "--oauth-issuer", "test", "--oauth-audience", "vtop"}, steady...)})
	d.want(0, "", testPassword, "user create alice --admin --password-stdin")
	d.want(0, "", testPassword, "user create bob --password-stdin")
	d.want(0, "", "", "acl dry-run --yes")
	for _, user := range []string{"bob", "carol", "tina"} {
		d.want(0, "", "", "acl add --allow-principal User:"+user+" --operation read,write --topic shared")
	}
	d.want(0, "", "", "acl add --allow-principal User:bob --operation describe --topic text")
	d.want(0, "", "", "acl enforce")
	roots, err := input.ReadAuthorities(path("ca.crt"))
	d.ok(err)
	d.options = []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(scram.Auth{User: "alice", Pass: testPassword}.AsSha256Mechanism())}
	d.env = []string{"VTOPCTL_KAFKA_TLS_CA=" + path("ca.crt"), "VTOPCTL_KAFKA_USER=alice",
		"VTOPCTL_KAFKA_PASSWORD=" + testPassword}
	stuck := d.stickGroup()
	d.allJobs()
	stuck()

	d.topic("shared", 1)
	d.env = d.env[:1]
	bob := " --kafka-user bob --kafka-password-file " + path("password")
	for i, login := range []string{bob, bob + " --kafka-sasl-mechanism plain", " --kafka-token-file " + path("token"),
		" --kafka-tls-cert " + path("carol.crt") + " --kafka-tls-key " + path("carol.key")} {
		d.want(0, fmt.Sprint("at offset ", i), "", "topic produce shared --value v"+login)
		d.want(0, `\Av\n\z`, "", "topic consume shared --last 1 -o raw"+login)
	}
	d.want(0, `(?s)bob .*carol .*tina `, "", "client list --topic shared --recent")
	d.want(0, "allow all recorded requests", "", "acl status") // the commands need no further permission
	d.want(3, `not allowed to read text/\d`, "", "topic consume text"+bob)
	d.want(3, `wrote 0 records to text\nvtopctl: not allowed to write`, "a\nb\n", "topic produce text"+bob)
	d.want(3, `not allowed to use topic "absent"`, "", "topic consume absent"+bob)
	d.want(3, `not allowed to use group "g"`, "", "topic consume shared --group g"+bob)
	d.want(3, "login failed", "", "topic consume shared --kafka-user bob --kafka-password-file "+path("token"))
	d.want(3, "login failed.*MECHANISM", "", "topic consume shared --kafka-sasl-mechanism SCRAM-SHA-512"+bob)
	d.want(2, "requires a login needs --kafka-user", "", "topic consume shared")
	d.env = nil
	d.want(3, "set --kafka-tls-ca", "", "topic consume shared --kafka-tls"+bob)
	d.want(2, "a port with TLS needs --kafka-tls-ca", "", "topic consume shared"+bob)
}

// daily runs vtopctl against a cluster, with one Kafka login.
type daily struct {
	t *testing.T
	c *harness.Cluster
	// env has the login for vtopctl, and options have it for the test's own clients.
	user    string
	env     []string
	options []kgo.Opt
}

const dailyLimit = 2 * time.Minute

func (d daily) allJobs() {
	d.run("produce", daily.produce)
	d.run("consume", daily.consume)
	d.run("follow", daily.follow)
	d.run("groups", daily.groups)
	d.run("topics and clients", daily.topicsAndClients)
	d.run("quotas", daily.quotas)
	d.run("never read", daily.neverRead)
}

func (d daily) run(name string, job func(daily)) {
	d.t.Run(name, func(t *testing.T) {
		inner := d
		inner.t = t
		job(inner)
	})
}

func (d daily) ok(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d daily) context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 5*dailyLimit)
	d.t.Cleanup(cancel)
	return ctx
}

func (d daily) command(args string) *exec.Cmd {
	bare := d.c.Running()[0].CtlCommand(strings.Fields(args)...)
	cmd := exec.CommandContext(d.context(), bare.Path, bare.Args[1:]...)
	cmd.Env = append(os.Environ(), d.env...)
	return cmd
}

// try returns an error unless the command ends with the code, and its output matches the pattern.
func (d daily) try(code int, pattern, stdin, args string) (string, error) {
	cmd := d.command(args)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !regexp.MustCompile(pattern).Match(out) {
		return "", fmt.Errorf("vtopctl %s: %v, want exit code %d and %s:\n%.4000s", args, err, code, pattern, out)
	}
	return string(out), nil
}

func (d daily) want(code int, pattern, stdin, args string) string {
	d.t.Helper()
	out, err := d.try(code, pattern, stdin, args)
	d.ok(err)
	return out
}

func (d daily) eventually(pattern, args string) {
	d.t.Helper()
	harness.Eventually(d.t, dailyLimit, args, func() error {
		_, err := d.try(0, pattern, "", args)
		if err != nil {
			time.Sleep(200 * time.Millisecond)
		}
		return err
	})
}

// values checks the values that topic consume prints, separated by blanks.
func (d daily) values(want, args string) {
	d.t.Helper()
	if got := strings.Join(strings.Fields(d.want(0, "", "", "topic consume -o raw "+args)), " "); got != want {
		d.t.Errorf("topic consume %s: got %q, want %q", args, got, want)
	}
}

func (d daily) decode(v any, args string) {
	d.t.Helper()
	d.ok(json.Unmarshal([]byte(d.want(0, "", "", args+" -o json")), v))
}

func (d daily) topic(name string, ranges int, config ...string) {
	d.t.Helper()
	createTopic(d.t, d.c, name, ranges, 3, config...)
}

func (d daily) client(options ...kgo.Opt) *kgo.Client {
	d.t.Helper()
	client, err := kgo.NewClient(append(append(options, kgo.SeedBrokers(d.c.Bootstrap()...)), d.options...)...)
	d.ok(err)
	d.t.Cleanup(client.Close)
	return client
}

// read passes the first n records of a topic to visit, with a client that has nothing to do with vtopctl.
func (d daily) read(topic string, n int, visit func(*kgo.Record)) {
	d.t.Helper()
	client, ctx := d.client(kgo.ConsumeTopics(topic), kgo.FetchMaxBytes(4<<20)), d.context()
	defer client.Close()
	for n > 0 {
		fetches := client.PollRecords(ctx, n)
		d.ok(fetches.Err())
		fetches.EachRecord(visit)
		n -= fetches.NumRecords()
	}
}

// background is a command that is still running.
type background struct {
	daily
	cmd    *exec.Cmd
	output string
}

func (d daily) start(cmd *exec.Cmd) background {
	d.t.Helper()
	out, err := os.Create(filepath.Join(d.t.TempDir(), "output"))
	d.ok(err)
	defer out.Close()
	if cmd.Stderr = out; cmd.Stdout == nil {
		cmd.Stdout = out
	}
	d.ok(cmd.Start())
	return background{d, cmd, out.Name()}
}

func (b background) prints(text string) {
	b.t.Helper()
	harness.Eventually(b.t, dailyLimit, "the output "+text, func() error {
		if out, _ := os.ReadFile(b.output); !bytes.Contains(out, []byte(text)) {
			return fmt.Errorf("got %q", out)
		}
		return nil
	})
}

func (b background) ends(code int) string {
	b.t.Helper()
	err := b.cmd.Wait()
	out, _ := os.ReadFile(b.output)
	if b.cmd.ProcessState.ExitCode() != code {
		b.t.Fatalf("%v: %v, want exit code %d:\n%.4000s", b.cmd.Args, err, code, out)
	}
	return string(out)
}

func (b background) interrupt(code int) string {
	b.t.Helper()
	b.ok(b.cmd.Process.Signal(syscall.SIGINT))
	return b.ends(code)
}

// writeToken writes the keys of an identity provider, and a token of it.
func (d daily) writeToken(keysFile, tokenFile, user string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	d.ok(err)
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1", Use: "sig"}}})
	d.ok(err)
	token := jwt.NewWithClaims(jwt.SigningMethodES256, jwt.MapClaims{"iss": "test", "aud": "vtop", "sub": user,
		"exp": time.Now().Add(time.Hour).Unix()})
	token.Header["kid"] = "1"
	signed, err := token.SignedString(key)
	d.ok(err)
	d.ok(os.WriteFile(keysFile, keys, 0o600))
	d.ok(os.WriteFile(tokenFile, []byte(signed+"\n"), 0o600))
}
