package segsource

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/transport"
)

// flakyNode sends at most step bytes per request, and returns err if more were requested.
type flakyNode struct {
	transport.Peers
	data []byte
	step int
	err  error
}

func (n flakyNode) FetchRange(_ context.Context, _ vtop.NodeName, _ transport.SegmentRef, pos int64,
	buf []byte) (transport.Fetched, error) {
	out := transport.Fetched{Bytes: copy(buf[:min(len(buf), n.step)], n.data[pos:]), Pressure: 7}
	if out.Bytes < len(buf) {
		return out, n.err
	}
	return out, nil
}

func TestCopy_FromAPeer(t *testing.T) {
	data := make([]byte, 2*manifest.ChunkSize+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	for name, row := range map[string]struct {
		node flakyNode
		want error
	}{
		"the node sends every chunk":               {flakyNode{step: len(data)}, nil},
		"a broken connection is resumed":           {flakyNode{step: 300_000, err: transport.ErrCut}, nil},
		"a connection that brings nothing fails":   {flakyNode{err: transport.ErrCut}, transport.ErrCut},
		"other errors are not resumed":             {flakyNode{step: 1, err: vtop.ErrTimeout}, vtop.ErrTimeout},
		"a short answer without an error is wrong": {flakyNode{step: 1}, transport.ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			row.node.data = data
			var got bytes.Buffer
			paced := 0
			err := Copy(t.Context(), &got, Peer{Peers: row.node, Timeout: time.Minute}, Segment{Bytes: int64(len(data))},
				func(n, pressure int) error {
					if paced += n; pressure != 7 {
						t.Errorf("pressure %d, want 7", pressure)
					}
					return nil
				})
			if !errors.Is(err, row.want) {
				t.Fatalf("error %v, want %v", err, row.want)
			}
			if got.Len() != paced || !bytes.HasPrefix(data, got.Bytes()) || err == nil && got.Len() != len(data) {
				t.Errorf("wrote %d and paced %d of %d bytes, or wrote wrong ones", got.Len(), paced, len(data))
			}
		})
	}
}
