package drill

import (
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestClientHint_NamesTheCause(t *testing.T) {
	for want, err := range map[string]error{"ACLs": &kadm.AuthError{Err: kerr.TopicAuthorizationFailed},
		"--bootstrap": io.EOF} {
		if got := clientHint(err); !strings.Contains(got, want) {
			t.Errorf("%v: got the hint %q, want %s", err, got, want)
		}
	}
}
