//go:build cluster

package backup

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/test/internal/netns"
)

// identityService plays STS, the agent of a container and the metadata service of EC2.
type identityService struct {
	mu sync.Mutex
	// expiry has the session tokens that it has issued.
	expiry map[string]time.Time
	hangs  bool
}

const proof, keyLifetime = "proof-of-the-pod", 6 * time.Second

func (s *identityService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const roles = "/latest/meta-data/iam/security-credentials/"
	s.mu.Lock()
	hangs := s.hangs
	s.mu.Unlock()
	hasProof := r.Header.Get("Authorization") == proof || r.Header.Get("X-Aws-Ec2-Metadata-Token") == proof ||
		r.FormValue("WebIdentityToken") == proof
	switch {
	case hangs:
		faultys3.Hang(w, r, nil)
	case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token":
		_, _ = io.WriteString(w, proof)
	case !hasProof:
		w.WriteHeader(http.StatusUnauthorized)
	case r.URL.Path == roles:
		_, _ = io.WriteString(w, "vtop")
	case r.Method == http.MethodPost:
		s.issue(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">`+
			"<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>%s</SecretAccessKey>"+
			"<SessionToken>%s</SessionToken><Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult>"+
			"</AssumeRoleWithWebIdentityResponse>")
	default:
		s.issue(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": %q, "Token": %q, "Expiration": %q}`)
	}
}

func (s *identityService) issue(w io.Writer, format string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	token := fmt.Sprint("session-", len(s.expiry))
	s.expiry[token] = time.Now().Add(keyLifetime)
	fmt.Fprintf(w, format, keySecret, token, s.expiry[token].UTC().Format(time.RFC3339Nano))
}

// guard is the fault of a store that accepts only the service's keys, until they expire.
func (s *identityService) guard(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
	s.mu.Lock()
	valid := time.Now().Before(s.expiry[r.Header.Get("X-Amz-Security-Token")])
	s.mu.Unlock()
	if valid {
		s3.ServeHTTP(w, r)
	} else {
		faultys3.Refuse(http.StatusBadRequest, "ExpiredToken")(w, r, s3)
	}
}

func (s *identityService) issued() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.expiry)
}

func (s *identityService) hang(hangs bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hangs = hangs
}

func TestIdentity_OfPodsAndInstances(t *testing.T) {
	// The library falls back to the metadata address of the cloud, which a test must never reach.
	if !netns.Isolate(t, 0) {
		return
	}
	file := privateFile(t, proof)
	var cases sync.WaitGroup
	for name, variables := range map[string][]string{
		"IRSA": {"AWS_ENDPOINT_URL_STS=URL", "AWS_WEB_IDENTITY_TOKEN_FILE=" + file,
			"AWS_ROLE_ARN=arn:aws:iam::1:role/vtop"},
		"Pod Identity": {"AWS_CONTAINER_CREDENTIALS_FULL_URI=URL/v1/credentials",
			"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + privateFile(t, proof+"\n")},
		"ECS": {"AWS_CONTAINER_CREDENTIALS_FULL_URI=URL/task", "AWS_CONTAINER_AUTHORIZATION_TOKEN=" + proof},
		"EC2": {"AWS_EC2_METADATA_SERVICE_ENDPOINT=URL/"},
	} {
		// Most of a case is a wait for the service that hangs, so all run together, however few CPUs there are.
		cases.Go(func() { t.Run(name, func(t *testing.T) { testIdentity(t, variables) }) })
	}
	cases.Wait()
}

// testIdentity gives a node and vtopctl the variables, in which URL stands for the address of an identityService.
func testIdentity(t *testing.T, variables []string) {
	service, s3 := &identityService{expiry: map[string]time.Time{}, hangs: true}, faultys3.Start(t)
	server := httptest.NewServer(service)
	t.Cleanup(server.Close)
	s3.Inject(service.guard)
	for i, variable := range variables {
		variables[i] = strings.Replace(variable, "=URL", "="+server.URL, 1)
	}
	c := harness.Start(t, harness.Options{Nodes: 1, Env: variables,
		Flags: []string{"--store", s3.URL, "--store-identity", "--backup-interval", "1s"}})
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	contains(t, ctl(c, 1, "store", "check"), "--store-identity gets no keys")

	service.hang(false)
	began := time.Now()
	c.Eventually(limit, "two renewals", func() error { return unless(service.issued() >= 3, "too few keys") })
	ctl(c, 0, "backup", "now")
	if most := int(time.Since(began)/time.Second) + 1; service.issued() > most {
		t.Errorf("%d keys were issued, want at most one for each second", service.issued())
	}
	inThePod := func(want int, args ...string) string {
		cmd := c.Nodes[0].CtlCommand(args...)
		cmd.Env = append(os.Environ(), variables...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want {
			t.Fatalf("vtopctl %q: %v, want the exit code %d:\n%s", args, err, want, out)
		}
		return strings.Join(strings.Fields(string(out)), " ")
	}
	inThePod(0, "drill", "restore", "--store-identity")
	contains(t, inThePod(2, "backup", "verify"), "a bucket needs credentials", "--store-identity")
	if log := c.Nodes[0].Log(); strings.Contains(log, keySecret) || strings.Contains(log, "session-") {
		t.Errorf("the log has a secret:\n%s", log)
	}
}
