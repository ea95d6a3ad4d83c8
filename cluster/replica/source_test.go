package replica

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

func TestListSealed_DoesNotSeal(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	ask := func() (*transport.Snapshot, error) {
		resp, err := transport.ListSealed.CallAt(waiting(t), c.nodes["b"].client, c.targetOf("a"),
			&peerpb.ListSealedRequest{Range: transport.RangeTo(r), Epoch: int32(c.rangeOf(r).LastEpoch)})
		if err != nil {
			return nil, err
		}
		return transport.SnapshotFrom(resp.GetSnapshot())
	}
	// Case: nothing is sealed, nothing was ever written: an empty list.
	s, err := ask()
	if err != nil || len(s.Segments) != 0 || s.SealedEnd != 0 {
		t.Fatalf("empty: %+v %v", s, err)
	}
	a.fill(r, 3<<10)
	if _, err := c.sealAt(waiting(t), "b", "a", c.sealRequest(r)); err != nil {
		t.Fatal(err)
	}
	a.mustProduce(r, "in the tail")
	s, err = ask()
	if err != nil || len(s.Segments) != 1 || s.SealedEnd != 3 || s.LogEnd != 4 {
		t.Fatalf("list: %+v %v", s, err)
	}
	if len(a.store.Get(r).Segments()) != 2 {
		t.Fatal("asking for the list closed the tail")
	}
}

func TestOpenSegment_ServesOnlyMatchingIntactSegments(t *testing.T) {
	c := newCluster(t, 3, 1, withCrashFS())
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].fill(r, 4<<10)
	resp, err := c.sealAt(waiting(t), "b", "a", c.sealRequest(r))
	if err != nil {
		t.Fatal(err)
	}
	s, err := transport.SnapshotFrom(resp.GetSnapshot())
	if err != nil {
		t.Fatal(err)
	}
	seg := s.Segments[0]
	b := c.nodes["b"]
	c.await("b to have sealed it", func() bool { _ = b.engine.Duties(waiting(t)); return sealedBelow(b.store.Get(r), 4) })
	fetch := func(ref transport.SegmentRef) ([]byte, error) {
		buf := make([]byte, seg.Bytes)
		_, err := c.nodes["c"].client.FetchRange(waiting(t), c.targetOf("b"), ref, 0, buf)
		return buf, err
	}
	ref := transport.SegmentRef{Range: r, Base: seg.Base, Root: seg.Root, Size: seg.Bytes, Epoch: s.Epoch}
	if _, err := fetch(ref); err != nil {
		t.Fatalf("a follower is a source, too: %v", err)
	}
	if raw, err := c.nodes["c"].client.FetchManifest(waiting(t), c.targetOf("b"), ref, 1<<20); err != nil ||
		len(raw) == 0 {
		t.Fatalf("manifest: %v", err)
	}
	// Case: another replica, another root, an older epoch.
	wrong := ref
	wrong.Replica = s.Replica
	if _, err := fetch(wrong); !errors.Is(err, vtop.ErrFenced) {
		t.Fatalf("another replica: %v", err)
	}
	wrong = ref
	wrong.Root[0] ^= 1
	if _, err := fetch(wrong); !errors.Is(err, transport.ErrWrongRoot) {
		t.Fatalf("another root: %v", err)
	}
	c.lead("c", r)
	if err := b.machine.WaitApplied(waiting(t), c.state().Index()); err != nil {
		t.Fatal(err)
	}
	if _, err := fetch(ref); !errors.Is(err, vtop.ErrFenced) {
		t.Fatalf("a repair of an earlier lease: %v", err)
	}
	// Case: a flipped bit is found while it is read, never sent, and not served again.
	ref.Epoch = 0
	c.flip("b", r, seg.Base)
	for range 2 {
		if buf, err := fetch(ref); !errors.Is(err, vtop.ErrDamaged) || buf[0] != 0 {
			t.Fatalf("a damaged segment: %v", err)
		}
	}
	if holes := b.store.Get(r).Holes(); len(holes) != 1 {
		t.Fatalf("holes: %+v", holes)
	}
	// Case: reported damage is verified. b's copy is damaged, and a's is intact.
	report := func(node vtop.NodeName) peerpb.DamageVerdict {
		resp, err := transport.ReportDamage.CallAt(waiting(t), c.nodes["c"].client, c.targetOf(node),
			&peerpb.ReportDamageRequest{
				Range: transport.RangeTo(r), ReplicaId: uint64(c.nodes[node].store.Get(r).ReplicaID()), Base: int64(seg.Base),
				Root: seg.Root[:], Reason: "test",
			})
		if err != nil {
			t.Fatal(err)
		}
		return resp.GetVerdict()
	}
	if v := report("b"); v != peerpb.DamageVerdict_DAMAGE_VERDICT_BAD {
		t.Fatalf("b says %s", v)
	}
	if v := report("a"); v != peerpb.DamageVerdict_DAMAGE_VERDICT_OK {
		t.Fatalf("a says %s", v)
	}
}

// flip flips a bit in the middle of a segment's file.
func (c *cluster) flip(name vtop.NodeName, r vtop.Range, base vtop.Offset) {
	c.t.Helper()
	fsys := crashFS(c, name)
	path := filepath.Join(c.dirs[name], "ranges", fmt.Sprintf("%s-%d", r.Topic, r.Index))
	for _, seg := range c.nodes[name].store.Get(r).Segments() {
		if seg.Base == base {
			path = filepath.Join(path, seg.FileName())
		}
	}
	f, err := fsys.OpenRW(path)
	if err != nil {
		c.t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], 100); err != nil {
		c.t.Fatal(err)
	}
	b[0] ^= 4
	if _, err := f.WriteAt(b[:], 100); err != nil {
		c.t.Fatal(err)
	}
}
