package format1

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

func command(t testing.TB, op uint16, m proto.Message) []byte {
	t.Helper()
	data, err := proto.MarshalOptions{}.MarshalAppend(binary.BigEndian.AppendUint16([]byte{format}, op), m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func convert(t testing.TB, s *State) (*fsm.State, Changes) {
	t.Helper()
	converted, changes, err := s.Convert()
	if err != nil {
		t.Fatal(err)
	}
	return converted, changes
}

// The nodes of one cluster may migrate with different builds, so the result of a conversion must never change.
func TestConvert_IsFrozen(t *testing.T) {
	if *recordedFile != defaultRecorded {
		t.Skip("the expected hash is that of the default logs")
	}
	all := sha256.New()
	for _, log := range recordedLogs(t) {
		s := replay(t, log)
		before, _ := s.Hash()
		converted, _ := convert(t, s)
		if after, _ := s.Hash(); after != before {
			t.Error("the conversion has changed the state of format 1")
		}
		fmt.Fprintf(all, "%x", converted.Hash())
	}
	if got, want := fmt.Sprintf("%.8x", all.Sum(nil)), "39f87083fd7dc4ec"; got != want {
		t.Errorf("the converted states have hash %s, expected %s", got, want)
	}
}

func TestConvert_RenamesReservedTopicsAndKeepsTheirLimit(t *testing.T) {
	s := replay(t, recordedLogs(t)[0][:20])
	on := []*pb.Placement{{Nodes: s.nodes.Keys()[:1]}}
	for i, name := range []string{"vtop.audit", "vtop.audit-renamed", "__consumer_offsets"} {
		create := &pb.CreateTopic{Id: fmt.Appendf(nil, "reserved topic %d", i), Name: name, Ranges: on}
		if err := s.Apply(s.Index()+1, command(t, 5, create)); err != nil {
			t.Fatal(err)
		}
	}
	converted, changes := convert(t, s)
	want := map[string]string{"vtop.audit": "vtop.audit-renamed-2", "__consumer_offsets": "__consumer_offsets-renamed"}
	if !maps.Equal(changes.Renamed, want) {
		t.Errorf("renamed %v, expected %v", changes.Renamed, want)
	}
	for old, name := range want {
		topic, ok := converted.TopicByName(name)
		if _, stays := converted.TopicByName(old); !ok || stays || string(topic.ID[:]) != s.names[old] {
			t.Fatalf("topic %s is %+v, and %s exists: %t", name, topic, old, stays)
		}
		if limit := topic.Config[topicconfig.TimestampAfterMaxMs]; limit != "9223372036854775807" {
			t.Errorf("topic %s has the limit %q for future timestamps", name, limit)
		}
	}
}

func TestConvert_CancelsActiveRepairsAndKeepsReplicas(t *testing.T) {
	cancelled := 0
	for _, log := range recordedLogs(t) {
		s := replay(t, log)
		converted, changes := convert(t, s)
		cancelled += len(changes.Cancelled)
		if len(changes.Cancelled) != s.active.Len() || converted.ActiveRepairCount() != 0 {
			t.Errorf("cancelled %d of %d repairs", len(changes.Cancelled), s.active.Len())
		}
		for _, old := range s.ranges.Values() {
			r, _ := converted.Range(rangeID(old.Id))
			if len(r.Replicas) != len(old.Replicas) || !slices.Equal(r.Target, nodeNames(old.Preferred)) ||
				int(r.Factor) != len(old.Preferred) {
				t.Errorf("range %+v comes from %v", r, old)
			}
		}
	}
	if cancelled == 0 {
		t.Error("no recorded log ends with an active repair")
	}
}

// Entries of format 1 have no checksum, so any bytes may arrive.
func FuzzApply(f *testing.F) {
	log := recordedLogs(f)[3]
	start, err := replay(f, log[:400]).Encode()
	if err != nil {
		f.Fatal(err)
	}
	for _, e := range log[400:600] {
		f.Add(e.data, log[e.index].data)
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		s, err := Decode(start)
		if err != nil {
			t.Fatal(err)
		}
		if s.Apply(401, first) == nil && s.Apply(402, second) == nil {
			_, _, _ = s.Convert() // it may refuse the state, but must not panic
		}
	})
}

// The input is the records of a state. The frame around them is valid, so that the checksum does not hide the parser.
func FuzzDecode(f *testing.F) {
	log := recordedLogs(f)[3]
	for _, n := range []int{5, 60, 300} {
		data, _ := replay(f, log[:n]).Encode()
		f.Add(data[stateHeader:len(data)-stateTrailer], binary.BigEndian.Uint64(data[len(data)-stateTrailer+1:]))
	}
	f.Fuzz(func(t *testing.T, records []byte, count uint64) {
		in := newFrame(format)
		in.data, in.records = append(in.data, records...), count
		data, _ := in.finish()
		s, err := Decode(data)
		if err != nil {
			return
		}
		_, _, _ = s.Convert() // it may refuse the state, but must not panic
		for _, e := range log[300:350] {
			if err := s.Apply(e.index, e.data); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestDecode_RefusesEveryChangedByte(t *testing.T) {
	data, _ := replay(t, recordedLogs(t)[0][:60]).Encode()
	for i := range data {
		changed := slices.Clone(data)
		changed[i] ^= 1
		if _, err := Decode(changed); err == nil {
			t.Errorf("a change of byte %d was accepted", i)
		}
		if _, err := Decode(data[:i]); err == nil {
			t.Errorf("the first %d bytes were accepted", i)
		}
	}
}
