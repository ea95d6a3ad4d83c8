package transport

import (
	"errors"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/peerpb"
)

// A node opens its peer port before raft.db, so a restart must not look like a lost disk.
func TestCheckHello_NamesTheCauseOfAnotherServerID(t *testing.T) {
	hello := &peerpb.Hello{Protocol: protocolVersion, ToServer: "b/1"}
	for own, want := range map[string]string{"": "is still starting", "b/2": "has lost its Raft state"} {
		err := checkHello(Self{Name: "b", ServerID: own}, hello, Caller{})
		if !errors.Is(err, ErrWrongNode) || !strings.Contains(err.Error(), want) {
			t.Errorf("with the server id %q, the error is %v, want one with %q", own, err, want)
		}
	}
}
