package inspect

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

type fakeCert struct {
	from, to time.Time
	err      error
}

func (c fakeCert) NotBefore() time.Time { return c.from }

func (c fakeCert) NotAfter() time.Time { return c.to }

func (c fakeCert) ReloadErr() error { return c.err }

// S3: only certificates that expire soon, expired certificates and files that cannot be loaded are reported.
func TestCertificates_AreReportedInTime(t *testing.T) {
	t0 := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	bad := errors.New("the key is another one")
	for _, c := range []struct {
		name       string
		valid, age time.Duration
		err        error
		kind, says string
	}{
		{"a year, fresh", 365 * day, 0, nil, "", ""},
		{"a year, fifteen days left", 365 * day, 350 * day, nil, "", ""},
		{"a year, fourteen days left", 365 * day, 351 * day, nil, kind.CertEnding, "in 14 days"},
		{"a day, renewed each two thirds", day, 16 * time.Hour, nil, "", ""},
		{"a day, renewal is late", day, 20 * time.Hour, nil, kind.CertEnding, "in 4h0m0s"},
		{"ended", day, day, nil, kind.CertExpired, "expired at 2030-01-02T00:00:00Z"},
		{"ended, and the new files are wrong", day, 2 * day, bad, kind.CertExpired, "the key is another one"},
		{"half replaced", 365 * day, 0, bad, kind.CertNotUsed, "until 2031-01-01T00:00:00Z: the key is another one"},
	} {
		f := New(nil, nil, hclog.NewNullLogger())
		f.AddCertificate("Kafka port", fakeCert{t0, t0.Add(c.valid), c.err})
		got := f.CertificateProblems(t0.Add(c.age))
		if c.kind == "" {
			if len(got) != 0 {
				t.Errorf("%s: %+v", c.name, got)
			}
			continue
		}
		if len(got) != 1 || got[0].Kind != c.kind || got[0].Subject != "Kafka port" ||
			!strings.Contains(got[0].Message, c.says) || got[0].Hint == "" {
			t.Errorf("%s: %+v, want %s that says %q", c.name, got, c.kind, c.says)
		}
	}
}

// A rejected certificate is reported with the name of the node. A node that does not respond is not a
// certificate problem.
func TestCertificates_RefusalsAreReported(t *testing.T) {
	p, ok := survey.RefusedProblem("n3", adminapi.Errorf(adminapi.CodeCertificate, "it has expired").WithHint("renew"))
	if !ok || p.Kind != kind.CertRefused || p.Subject != "n3" || p.Message != "it has expired" || p.Hint != "renew" {
		t.Errorf("%v %+v", ok, p)
	}
	if p, ok := survey.RefusedProblem("n3", adminapi.Errorf(adminapi.CodeUnreachable, "connection refused")); ok {
		t.Errorf("%+v", p)
	}
}
