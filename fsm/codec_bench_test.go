package fsm

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/vtop-log/vtop"
)

// largeCommands returns the commands that a busy cluster proposes most often, with n items each.
func largeCommands(topic uint64, n int) (*GrantLeases, *StartEpochs, *ReportFloors, *UpdateGroups) {
	const now, offset = 1_800_000_000_000, 50_000_000
	grants, starts, floors := &GrantLeases{At: now}, &StartEpochs{At: now}, &ReportFloors{}
	commits := &UpdateGroups{Node: "n1", Incarnation: 1, Sequence: 1, At: now}
	for i := range n {
		id, first := rangeID(topic, int32(i)), vtop.ReplicaID(3*(int(topic-1)*n+i)+1)
		grants.Items = append(grants.Items, Grant{Range: id, Holder: "n1", Incarnation: 1, Reason: "node n2 is down"})
		starts.Items = append(starts.Items, EpochStart{Range: id, Epoch: 1, Start: offset})
		floors.Items = append(floors.Items, FloorReport{id, 1, 1, offset, offset, offset,
			[]ReplicaEnd{{first, offset}, {first + 1, offset}, {first + 2, offset}}, 0, nil})
		commits.Items = append(commits.Items, GroupItem{Group: fmt.Sprint("group-", i), Epoch: 1,
			PutOffsets: []GroupOffset{{Range: id, Offset: offset, LeaderEpoch: 1}}})
	}
	return grants, starts, floors, commits
}

func BenchmarkCodec_CommandsOf5000Items(b *testing.B) {
	grants, starts, floors, commits := largeCommands(1, 5000)
	for _, cmd := range []Command{grants, starts, floors, commits} {
		raw, err := Encode(cmd)
		benchmarkCodec(b, OpOf(cmd).String(), raw, err,
			func() error { _, err := Encode(cmd); return err }, func() error { _, err := Decode(raw); return err })
	}
}

func BenchmarkCodec_ResultOf5000Items(b *testing.B) {
	out := Outcome{Index: 1}
	for i := range int32(5000) {
		out.Items = append(out.Items, Item{Range: rangeID(1, i), Epoch: 1})
	}
	raw, err := EncodeResult(out)
	benchmarkCodec(b, "Outcome", raw, err,
		func() error { _, err := EncodeResult(out); return err }, func() error { _, err := DecodeResult(raw); return err })
}

func BenchmarkCodec_SnapshotOf50000Ranges(b *testing.B) {
	s := bigState(b, MaxRangesPerTopic)
	for topic := uint64(2); topic <= 5; topic++ {
		create := &CreateTopic{ID: uuid(topic), Name: fmt.Sprint("t", topic)}
		for range MaxRangesPerTopic {
			create.Ranges = append(create.Ranges, []vtop.NodeName{"n1", "n2", "n3"})
		}
		grants, starts, floors, _ := largeCommands(topic, MaxRangesPerTopic)
		s, _ = s.Apply(s.Index()+1, create, grants, starts, floors)
	}
	raw := save(b, s)
	benchmarkCodec(b, "State", raw, nil,
		func() error { return s.Save(io.Discard) }, func() error { _, err := Load(bytes.NewReader(raw)); return err })
}

func benchmarkCodec(b *testing.B, name string, raw []byte, err error, encode, decode func() error) {
	if err != nil {
		b.Fatal(err)
	}
	run := func(direction string, fn func() error) {
		b.Run(name+"/"+direction, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := fn(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(len(raw)), "bytes")
		})
	}
	run("encode", encode)
	run("decode", decode)
}
