package kafka

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestServer_ResetsConnectionsWhileCutOff(t *testing.T) {
	node := newFakeCluster(t, 1, nil).nodes[0]
	old := dial(t, node)
	old.ask(t, &kmsg.ApiVersionsRequest{})
	node.server.SetCutOff(true)
	if _, err := old.r.ReadByte(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("an open connection: %v, want a reset", err)
	}
	conn, err := net.Dial("tcp", old.RemoteAddr().String())
	if err == nil {
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a new connection: %v, want a reset", err)
	}
	eventually(t, "no connection is left", func() bool { return node.server.Connections() == 0 })
	node.server.SetCutOff(false)
	dial(t, node).ask(t, &kmsg.ApiVersionsRequest{})
}
