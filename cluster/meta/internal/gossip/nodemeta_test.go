package gossip

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/vtop-log/vtop"
)

func exampleMeta() NodeMeta {
	return NodeMeta{Name: "n1", Storage: vtop.UUID{1, 2}, Incarnation: 7, ServerID: "n1/ab", Peer: "10.0.0.1:9640"}
}

func TestNodeMeta_RoundTrip(t *testing.T) {
	raw, err := exampleMeta().Encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeNodeMeta(raw)
	if err != nil || got != exampleMeta() {
		t.Fatalf("%+v %v", got, err)
	}
	// Case: incomplete data is refused.
	for i := range raw {
		if _, err := decodeNodeMeta(raw[:i]); err == nil {
			t.Fatalf("%d of %d bytes were taken", i, len(raw))
		}
	}
	// Case: data that is too large for memberlist is refused before memberlist panics.
	long := exampleMeta()
	long.Name, long.ServerID = vtop.NodeName(strings.Repeat("x", 250)), strings.Repeat("x", 255)
	if raw, err := long.Encode(); err == nil {
		t.Fatalf("%d bytes of meta, memberlist takes %d", len(raw), memberlist.MetaMaxSize)
	}
}

func FuzzNodeMeta(f *testing.F) {
	raw, _ := exampleMeta().Encode()
	f.Add(raw)
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeNodeMeta(b)
		if err != nil {
			return
		}
		again, err := m.Encode()
		if err != nil || !bytes.HasPrefix(b, again) {
			t.Fatalf("%x decodes to %+v, which encodes to %x (%v)", b, m, again, err)
		}
	})
}
