package fsm

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

// Nodes of different releases must keep the same groups and the same group log, whatever tables they use for them. The
// hash is what this test computes in release 0.5.
func TestGroups_HaveTheSnapshotsOfTheLastRelease(t *testing.T) {
	const want = "28b26f572c8be78ba9d9bc3dfb998c5f6bd30e447d6ca7c902de312d2190753a"
	const ranges, level = 200, 15
	rng, sum := rand.New(rand.NewPCG(1, 2)), sha256.New()
	slots := grantAllSlots()
	s, _ := NewState().Apply(1, &BootstrapCluster{ID: vtop.UUID{9}, Level: level},
		&RegisterNode{Name: "n1", Identity: Identity{Storage: vtop.UUID{2}, RaftID: "n1", Incarnation: 1,
			BootNonce: vtop.UUID{3}, MaxLevel: level}}, slots)
	var groups []string // of two slots, so that a deleted topic has more offsets in one than the log keeps deletions
	for i := 0; len(groups) < 20; i++ {
		if id := fmt.Sprint("g", i); GroupSlot(id) < 2 {
			groups = append(groups, id)
		}
	}
	var topics [2]vtop.TopicID
	for step := range uint64(3000) {
		at, topic := int64(step+1), &topics[rng.IntN(2)]
		item := GroupItem{Group: groups[rng.IntN(len(groups))], Epoch: 1, Header: &GroupHeader{Kind: GroupClassic}}
		for n, index := range rng.Perm(ranges)[:1+rng.IntN(ranges)>>rng.IntN(8)] {
			if r := (vtop.Range{Topic: *topic, Index: int32(index)}); n%5 == 4 {
				item.DropOffsets = append(item.DropOffsets, r)
			} else {
				item.PutOffsets = append(item.PutOffsets, GroupOffset{Range: r, Offset: vtop.Offset(step)})
			}
		}
		if rng.IntN(30) == 0 {
			item = GroupItem{Group: item.Group, Epoch: 1, Delete: true}
		}
		var cmd Command = &UpdateGroups{Node: "n1", Incarnation: 1, Sequence: step + 1, At: at, Items: []GroupItem{item}}
		if topic.IsZero() {
			*topic = vtop.TopicID{byte(step), byte(step >> 8), 1}
			cmd = &CreateTopic{ID: *topic, Name: fmt.Sprint("t", slices.Index(topics[:], *topic)),
				Ranges: slices.Repeat([][]vtop.NodeName{{"n1"}}, ranges)}
		} else if rng.IntN(300) == 0 {
			cmd, *topic = &DeleteTopic{ID: *topic, At: at}, vtop.TopicID{}
		}
		next, outs := s.Apply(s.Index()+1, cmd)
		if s = next; outs[0].Err() != nil || len(outs[0].Items) > 0 && outs[0].Items[0].Err() != nil {
			t.Fatalf("step %d: %+v", step, outs[0])
		}
		if step%100 == 99 {
			saved := save(t, s)
			sum.Write(saved)
			if loaded, err := Load(bytes.NewReader(saved)); err != nil {
				t.Fatalf("step %d: %v", step, err)
			} else if step%300 == 99 {
				s = loaded
			}
		}
	}
	if got := fmt.Sprintf("%x", sum.Sum(nil)); got != want {
		t.Errorf("the snapshots have the hash %s, want %s", got, want)
	}
}
