package fsm

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/share"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// samples holds one command of each op, with every field set.
func samples() []Command {
	addresses := Addresses{"k:1", "p:2", "g:3", "a:4"}
	rack := "r"
	places := [][]vtop.NodeName{{"n1", "n2"}, {"n2", "n3"}}
	root := [32]byte{1, 2, 3}
	return []Command{
		&BootstrapCluster{ID: uuid(1), Level: 1, At: 2, ACLMode: acl.Enforce},
		&RegisterNode{Name: "n1", Identity: identityOf("n1", 7, 3), Expected: 2, HolderAlive: true, ClaimantGone: uuid(6),
			ReplicasLost: "why", At: 4},
		&AdmitPending{Name: "n1", Storage: uuid(2), Reason: "why", At: 3, AcceptLoss: true},
		&UpdateNode{Name: "n1", Incarnation: 2, Addresses: &addresses, Rack: &rack, State: NodeDraining,
			SilentSince: new(int64(7)), MoreKafka: new("k:5")},
		&CreateTopic{ID: uuid(3), Name: "lines", Config: map[string]string{"b": "2", "a": "1"}, Ranges: places, Factor: 3,
			At: 5},
		&DeleteTopic{ID: uuid(3), At: 6},
		&CreateRanges{Topic: uuid(3), Expected: 2, Ranges: places},
		&AlterTopicConfig{Topic: uuid(3), Expected: 1, Set: map[string]string{"d": "4", "c": "3"},
			Delete: []string{"b", "a"}},
		&GrantLeases{Items: []Grant{{rangeID(3, 1), "n1", 2, 3, 4, "why"}}, At: 5},
		&StartEpochs{Items: []EpochStart{{rangeID(3, 1), 4, 100}}, At: 5},
		&ReleaseLeases{Items: []Release{{rangeID(3, 1), 4, "why"}}, At: 5},
		&ReportFloors{Items: []FloorReport{{rangeID(3, 1), 4, 5, 90, -1, 100, []ReplicaEnd{{7, 95}, {9, 100}}, 0, nil}}},
		&MoveLogStart{Range: rangeID(3, 1), Epoch: 4, Start: 50, Retention: true, Overtakes: "disk full", At: 7,
			Empty: &EmptyOffsets{[]EmptyCount{{From: 40, Count: 2}}}},
		&RegisterSegment{Generation: 2,
			Range: rangeID(3, 1), Epoch: 4, Config: 5, Base: 10, End: 20, Bytes: 300, Root: root, SealedAt: 7},
		&ChangeReplicas{Range: rangeID(3, 1), Epoch: 4, Config: 5, Change: RemoveVoter, ReplicaID: 6, SettleMark: 70},
		&MarkReplicasLost{Node: "n1", Storage: uuid(2), Incarnation: 3, Items: []LostReplica{{rangeID(3, 1), 6}},
			Reason: "why", At: 7},
		&AllocateProducerIDs{Node: "n1", Incarnation: 2, Count: 1000},
		&SetFeatureLevel{Level: 2},
		&FillHoles{Items: []NodeRange{{rangeID(3, 1), "n4"}}, Transfer: everyTransfer(), At: 7},
		&UpdateRepairs{Node: "n4", Incarnation: 3,
			Items: []RepairUpdate{{ID: 8, StepVersion: 9, Step: RepairDone, Progress: everyProgress()}}, At: 7},
		&CancelRepairs{IDs: []RepairID{8, 9}, Reason: "why", At: 7},
		&SetHeal{Paused: true, Why: "why", At: 7},
		&RemoveNode{Name: "n4", Incarnation: 3},
		&RecoverRange{Range: rangeID(3, 1), Keep: 6, Config: 5, Epoch: 4, From: 70, To: 90, Reason: "why", At: 7},
		&GrantCoordinators{Items: []CoordinatorGrant{{Slot: 63, Holder: "n1", Incarnation: 2, Expected: 3, Reason: "why"}},
			At: 5},
		&ReleaseCoordinators{Node: "n1", Incarnation: 2},
		&UpdateGroups{Node: "n1", Incarnation: 2, Sequence: 9, Items: everyItem(), At: 7},
		&SetTargets{At: 7, Items: []RangeTarget{{
			Range: rangeID(3, 1), Nodes: []vtop.NodeName{"n4", "n1"}, Expected: []vtop.NodeName{"n1", "n2"}, Factor: 3,
			Transfer: everyTransfer(),
		}}},
		&AlterClientQuotas{Items: everyQuota()},
		&DropClaim{Name: "n1", Storage: uuid(2)},
		&LimitSealTimes{Range: rangeID(3, 1), Epoch: 4, Latest: 5},
		&SetBalance{Paused: true, Why: "why", At: 7},
		&CompactSegments{Range: rangeID(3, 1), Epoch: 4, Config: 5, Number: 6,
			Round: CompactionRound{From: 8, To: 9, Horizon: 7,
				Steps: []CompactionStep{{Base: 1, End: 9, Inputs: [][32]byte{{1}, {2}}, Root: [32]byte{3}, Bytes: 70}}},
			Progress: CompactionProgress{Clean: 9, Unreadable: 2, Marks: []CompactionMark{{End: 9, At: 10}}}},
		&AlterGroupConfig{Group: "g", Set: map[string]string{"a": "1"}, Delete: []string{"b"}},
		&AdoptSegment{Range: rangeID(3, 1), Replica: 2, Base: 3, End: 4, Bytes: 5, Root: [32]byte{6}, Generation: 7,
			SealedAt: 8},
		&AlterUsers{Items: []UserChange{{Name: "alice", Delete: []credential.Mechanism{credential.SHA512},
			Set: []credential.Credential{someCredential(credential.SHA256, 1)}, MustBeNew: true, MustExist: true}}},
		&AlterACLs{Remove: []acl.Entry{mayRead("a")}, Add: []acl.Entry{mayRead("b")}},
		&SetACLMode{Mode: acl.Enforce},
		&ShowOffsetsTopic{},
		&AddRanges{Items: []RangeAddition{{ID: "t", Producer: Producer{2, 3}, Ranges: []vtop.Range{rangeID(3, 1)}}}, At: 4},
		&AbortTransaction{ID: "t", Producer: Producer{2, 3}, Number: 4, At: 5},
		&AlterDefaults{Set: map[string]string{"a": "1"}, Delete: []string{"b"}},
		&RequestPoint{Routine: true},
		&BeginPoint{ID: 1, After: 2, At: 3},
		&ReportPoint{ID: 1, Progress: PointProgress{2, 3, true}, ReleaseCompaction: true},
		&EndPoint{Point: Point{1, 2, 3, 4, 5, 6}, Abandon: true, Failure: "down", Failed: 7,
			Views: &StoreViews{[]StoreView{{"n1", "down", true}}}, Keyless: true},
		&UpdatePoints{Forget: []uint64{7}, Expire: []uint64{8}, Claim: []Point{{1, 2, 3, 4, 5, 6}}, Stuck: "a copy runs",
			Hold: []HeldPoint{{1, 2, "a loss"}}},
		&BeginRestore{At: 9, RestorePlan: RestorePlan{ID: 1, Store: "/s", Source: uuid(2), Point: Point{1, 2, 3, 4, 5, 6},
			Topics:  []RestoreTopic{{From: uuid(3), ID: uuid(4), Name: "lines", Ranges: places, Factor: 3, FirstReplica: 5}},
			Cluster: true, Offsets: true, Users: true, Set: map[string]string{"a": "1"}, NextProducerID: 7, Bytes: 8,
			JoinSlices: true}},
		&ReportRestore{ID: 1, Copied: 2, Waiting: "why"},
		&LoadRestore{ID: 1, Load: 2, Number: 3, Part: everyTieredPart()},
		&FailRestore{ID: 1, Failure: "why", At: 2},
		&FinishRestore{ID: 1, Load: 2, Parts: 3, Absent: []vtop.NodeName{"n1"}, At: 4},
		&DropTopic{ID: uuid(3), Deletion: 4, Point: 5},
		&UndeleteTopic{ID: uuid(3), Deletion: 4, Name: "lines", At: 5},
		&TierSegments{Range: rangeID(3, 1), Epoch: 2, Point: 3, Segments: []StoredSegment{borrowed(1, 9)}, Overtakes: "why"},
		&OwnSegments{Range: rangeID(3, 1), Ends: []vtop.Offset{9}},
		&StartImport{Import{"old", "kafka", []string{"k:9092"}, "login", "a.*", "ab", 3, 4, 5, 6, true, true}, true},
		&CancelImport{Name: "old"},
		&ImportTopic{ID: uuid(3), Source: TopicSource{"old", "kafka", "lines", uuid(4), map[string]string{"a": "1"}},
			Set: map[string]string{"b": "2"}, Expected: 1, Ranges: places, Factor: 3, At: 4, SourceEpoch: 5},
		&UpdateCopies{[]CopyUpdate{{rangeID(3, 1), 2, RangeCopy{1, 2, 3, 4, 5, 6, 7, "why"}, nil}}},
		&StageOffsets{"old", moved, &SourceReport{1, "h", []SourceFinding{{"a", "b", "c"}}, "d"}},
		&MoveGroups{"old", 1, moved, true, 2, true},
		&FinishImport{"old", []TopicCutOver{{uuid(3), []RangeCutOver{{1, 2}}}}, moved, []string{"h"}, 3},
		&UpdateShares{[]ShareUpdate{{"g", rangeID(3, 1), 2, 0, 4, nil, false, 0, nil},
			{"h", rangeID(3, 1), 2, 3, 0, everyRun, true, 5, nil}}},
		&BeginShares{"g", []TopicStart{{uuid(3), []vtop.Offset{1, 2}}}, 4},
	}
}

func everyTieredPart() RestorePart {
	part := everyPart()
	part.Ranges[0].Tier, part.Tiered = Tier{1, 2, 3, 4}, []TieredSegment{{rangeID(3, 1), borrowed(1, 2)}}
	part.Topics[0].Source = &TopicSource{"old", "kafka", "lines", uuid(4), map[string]string{"a": "1"}}
	part.Ranges[0].Copy = RangeCopy{1, 2, 3, 4, 5, 6, 7, "why"}
	part.Shares = []ShareProgress{{"h", rangeID(3, 1), 2, share.Progress{Start: 3, Runs: everyRun}, 4, nil}}
	return part
}

var everyRun = []share.Run{{First: 4, End: 6, Done: true}, {First: 7, End: 9, Deliveries: 2}}

func everyPart() RestorePart {
	r := rangeID(3, 1)
	return RestorePart{
		Topics: []RestoredTopic{{uuid(3), map[string]string{"a": "1"}, nil}},
		Ranges: []RestoredRange{{r, 2, vtop.EpochTable{{Epoch: 3, Start: 1}},
			CompactionProgress{9, 2, []CompactionMark{{9, 10}}}, Tier{}, RangeCopy{}, RangeCutOver{}, nil}},
		Segments: []Segment{{r, 1, 9, 70, [32]byte{3}, 2, 3, 4}}, Markers: []DueMarker{{r, 1, 2, 3, true, 4}},
		Offsets:  []RestoredOffset{{"g", GroupOffset{r, 5, 3, "m", 6, false}}},
		Defaults: map[string]string{"b": "2"}, ACLs: []acl.Entry{mayRead("a")}, ACLMode: acl.Enforce,
		GroupConfigs: []AlterGroupConfig{{Group: "g", Set: map[string]string{"c": "3"}, Delete: []string{"d"}}},
		Quotas:       []ClientQuota{{everyQuota()[0].Entity, 1 << 20, 2 << 20}},
		Users:        []User{{"alice", []credential.Credential{someCredential(credential.SHA256, 1)}}},
	}
}

// everyQuota are items of AlterClientQuotas with every field set between them.
func everyQuota() []QuotaChange {
	return []QuotaChange{
		{Entity: QuotaEntity{QuotaName{QuotaExact, "u"}, QuotaName{QuotaExact, "c\xff"}},
			SetProduce: true, SetFetch: true, Produce: 1 << 20, Fetch: 2 << 20},
		{Entity: QuotaEntity{Client: QuotaName{Match: QuotaDefault}}, SetFetch: true, Fetch: 3 << 20},
	}
}

// everyItem are items of UpdateGroups with every field set between them.
func everyItem() []GroupItem {
	return []GroupItem{{
		Group: "readers", Epoch: 4,
		Header: &GroupHeader{
			Kind: GroupConsumer, Epoch: 5, AssignmentEpoch: 6, ProtocolType: "consumer", Protocol: "range", Leader: "m1",
			EmptySince: 7, Data: []byte{8},
		},
		RemoveMembers: []string{"m0"},
		PutMembers: []GroupMember{{
			ID: "m1", InstanceID: "i1", ClientID: "c\xff", ClientHost: "10.0.0.1", Rack: "r", RebalanceTimeoutMS: 9,
			SessionTimeoutMS: 10,
			Epoch:            11, PreviousEpoch: 12, State: 13, Subscription: []byte{14}, Assignment: []byte{15},
			Target: []byte{16}, Principal: "User:u", SuperUser: true,
		}},
		DropOffsets: []vtop.Range{rangeID(3, 1)},
		PutOffsets:  []GroupOffset{{Range: rangeID(3, 2), Offset: 17, LeaderEpoch: 18, Metadata: "m", CommittedAt: 19}},
	}, {Group: "others", Epoch: 4, Delete: true}}
}

func everyTransfer() Transfer {
	return Transfer{SealTail: true, Sources: []vtop.NodeName{"n1", "n3"}, MaxRate: 50_000_000, Origin: OriginDrain,
		Reason: "why"}
}

// everyProgress is that of a job that is done, with every field set.
func everyProgress() RepairProgress {
	return RepairProgress{
		Epoch: 4, SealedEnd: 100, RecordsSealed: 30, Segments: 2, BytesTotal: 3000, BytesDone: 2000, BytesPerSecond: 500,
		CopiedTo:      50,
		ActiveSources: []vtop.NodeName{"n1"}, DroppedSources: []DroppedSource{{"n3", "bad chunk"}}, LastError: "broken pipe",
		Waiting: "no source",
		Outcome: OutcomeGap, Cause: "retention reclaimed [10, 20)", LogEnd: 110, Floor: 105, Gap: 10, Voter: true,
	}
}

func TestCommands_TableIsComplete(t *testing.T) {
	all := samples()
	if len(all) != len(commands) {
		t.Fatalf("%d samples, %d commands in the table", len(all), len(commands))
	}
	for i, cmd := range all {
		op := Op(i + 1)
		if got := OpOf(cmd); got != op {
			t.Errorf("%T has op %d, want %d", cmd, got, op)
		}
		if since := Level(commands[op].since.Level()); since < LevelFirst || since > LevelMax {
			t.Errorf("%s: since level %d", op, since)
		}
		if name := reflect.TypeOf(cmd).Elem().Name(); op.String() != name {
			t.Errorf("op %d is named %s, the struct %s", op, op, name)
		}
	}
}

// Detects fields that the encoding omits: every field of a sample is set, and must be equal after decoding.
func TestCommands_RoundTripEveryField(t *testing.T) {
	for _, cmd := range append(samples(), &ChangeReplicas{
		Range: rangeID(3, 1), Epoch: 4, Config: 5, Change: AddLearner, Node: "n4", SettleMark: 70,
	}, &RecoverRange{Range: rangeID(3, 1), Empty: "n4", Config: 5, Epoch: 4, To: 90, Reason: "why"},
		&DeleteTopic{ID: uuid(3), At: 6, Keep: true}) {
		switch typed := cmd.(type) {
		case *ChangeReplicas: // node and replica id exclude each other
		case *RecoverRange: // so do the kept replica and the node for an empty one
			c := *typed
			c.Keep, c.Empty, c.From, c.At, c.Complete = 1, "n4", 1, 1, true
			noZero(t, "RecoverRange", reflect.ValueOf(c))
		case *AlterClientQuotas: // only the first item has every field
			noZero(t, "AlterClientQuotas.Items[0]", reflect.ValueOf(typed.Items[0]))
		case *UpdateGroups: // the deletion of a group and its update exclude each other
			item := typed.Items[0]
			item.Delete, item.Writer, item.Transaction = true, &everyChange().Writer, everyChange()
			item.Parts, item.PutMembers[0].Parts = map[string][]byte{"k": {1}}, []partRef{{"k", 1}}
			item.Unused, item.PutOffsets = true, moved[0].Offsets
			item.Starts = []ShareStart{{rangeID(3, 1), 4}}
			noZero(t, "UpdateGroups.Items[0]", reflect.ValueOf(item))
		case *ReportFloors: // the sample is that of the first level
			item := typed.Items[0]
			item.Marked, item.Lagging = 1, []vtop.ReplicaID{7}
			noZero(t, "ReportFloors.Items[0]", reflect.ValueOf(item))
		case *DeleteTopic: // so is this one
			c := *typed
			c.Keep = true
			noZero(t, "DeleteTopic", reflect.ValueOf(c))
		case *UpdateShares: // a first start and runs exclude each other, and so do the two states of a run
			item := typed.Items[1]
			item.Start, item.Runs = 1, []share.Run{{First: 1, End: 2, Done: true, Deliveries: 3, Letter: share.AtLimit}}
			item.GivenUp = share.Losses{{First: 1, End: 3, Cause: share.AtLimit, Others: 1}}
			noZero(t, "UpdateShares.Items[1]", reflect.ValueOf(item))
		case *LoadRestore: // only an import may have the start offset of a share group
			c := *typed
			c.Part.Offsets, c.Part.Shares = []RestoredOffset{{"g", moved[0].Offsets[0]}}, slices.Clone(c.Part.Shares)
			c.Part.Shares[0].Runs = []share.Run{{First: 1, End: 2, Done: true, Deliveries: 3, Letter: share.AtLimit}}
			c.Part.Shares[0].GivenUp = share.Losses{{First: 1, End: 3, Cause: share.AtLimit, Others: 1}}
			c.Part.Ranges = slices.Clone(c.Part.Ranges)
			c.Part.Ranges[0].CutOver, c.Part.Ranges[0].Gaps = RangeCutOver{1, 2}, gap.List{{From: 1, To: 2}}
			noZero(t, "LoadRestore", reflect.ValueOf(c))
		case *BeginRestore: // the samples of this and the next two are from before level 17
			c := *typed
			c.Topics = slices.Clone(c.Topics)
			c.Topics[0].Gap = true
			noZero(t, "BeginRestore", reflect.ValueOf(c))
			cmd = &c
		case *UndeleteTopic:
			c := *typed
			c.Gap = true
			noZero(t, "UndeleteTopic", reflect.ValueOf(c))
			cmd = &c
		case *UpdateCopies:
			typed.Items[0].Gaps = &gap.List{{From: 1, To: 2}}
			noZero(t, "UpdateCopies", reflect.ValueOf(cmd))
		case *ShowOffsetsTopic: // it has no field
		default:
			noZero(t, OpOf(cmd).String(), reflect.ValueOf(cmd))
		}
		b := mustEncode(t, cmd)
		back, err := Decode(b)
		if err != nil {
			t.Fatalf("%s: %v", OpOf(cmd), err)
		}
		if !reflect.DeepEqual(cmd, back) {
			t.Errorf("%s:\n wrote %+v\n read  %+v", OpOf(cmd), cmd, back)
		}
	}
}

func noZero(t *testing.T, path string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		noZero(t, path, v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			noZero(t, path+"."+v.Type().Field(i).Name, v.Field(i))
		}
	case reflect.Slice:
		for i := range v.Len() {
			noZero(t, fmt.Sprintf("%s[%d]", path, i), v.Index(i))
		}
	}
	if v.IsZero() {
		t.Errorf("sample leaves %s zero", path)
	}
}

// The encoding of a command must never change, because the logs of running clusters contain it.
func TestCommands_GoldenEncoding(t *testing.T) {
	var got bytes.Buffer
	for _, cmd := range samples() {
		b := mustEncode(t, cmd)
		fmt.Fprintf(&got, "%d %s %s\n", uint16(OpOf(cmd)), OpOf(cmd), hex.EncodeToString(b))
	}
	compareGolden(t, "testdata/commands.golden", got.Bytes())
}

func compareGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	if *update {
		if err := os.WriteFile(name, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s differs: a changed encoding cannot read the logs and snapshots that exist\n got %.2000q\nwant %.2000q",
			name, got, want)
	}
}

func TestDecode_RefusesWhatItDoesNotKnow(t *testing.T) {
	good, err := Encode(&SetFeatureLevel{Level: 2})
	if err != nil {
		t.Fatal(err)
	}
	command := func(op byte, body any) []byte { return append([]byte{commandFormat, 0, op}, marshal(t, body)...) }
	const deleteTopic, startEpochs, registerSegment, changeReplicas = 6, 10, 14, 15
	for name, c := range map[string]struct {
		b    []byte
		want string
	}{
		"empty":                     {nil, "0 bytes"},
		"another format":            {append([]byte{9}, good[1:]...), "format version 9"},
		"an unknown op":             {command(200, fields{}), "unknown command"},
		"op 0":                      {command(0, fields{}), "unknown command"},
		"a field of a newer build":  {command(startEpochs, fields{100: 1}), "does not know"},
		"an unknown field in items": {command(startEpochs, fields{1: []fields{{100: 1}}}), "does not know"},
		"a torn message":            {good[:len(good)-1], "SetFeatureLevel"},
		"bytes after the end":       {append(bytes.Clone(good), 0), "extraneous"},
		"a short uuid":              {command(deleteTopic, fields{1: []byte{9}}), "uuid has 1 bytes"},
		"a long uuid":               {command(deleteTopic, fields{1: make([]byte, 17)}), "uuid has 17 bytes"},
		"a uuid as a list":          {command(deleteTopic, fields{1: []int{9}}), "canonical"},
		"a short root hash":         {command(registerSegment, fields{1: r0, 7: make([]byte, 31)}), "canonical"},
		"a long root hash":          {command(registerSegment, fields{1: r0, 7: make([]byte, 33)}), "canonical"},
		"an epoch out of range":     {command(changeReplicas, fields{1: r0, 2: 1 << 31}), "overflows"},
		"a change out of range":     {command(changeReplicas, fields{1: r0, 4: 256}), "overflows"},
		"a null":                    {command(startEpochs, fields{2: nil}), "canonical"},
		"a field twice":             {command(startEpochs, cbor.RawMessage{0xa2, 2, 1, 2, 1}), "canonical"},
		"too long":                  {make([]byte, MaxCommand+1), "bytes: must be"},
	} {
		if _, err := Decode(c.b); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want one that says %q", name, err, c.want)
		}
	}
}

func TestEncode_RefusesBadShape(t *testing.T) {
	long := strings.Repeat("x", MaxValue+1)
	one := [][]vtop.NodeName{{"n1"}}
	for name, c := range map[string]struct {
		cmd  Command
		code Code
	}{
		"no cluster id":          {&BootstrapCluster{Level: 1}, CodeInvalid},
		"no identity":            {&RegisterNode{Name: "n1"}, CodeInvalid},
		"topic name with slash":  {&CreateTopic{ID: uuid(1), Name: "a/b", Ranges: one}, CodeInvalid},
		"topic without ranges":   {&CreateTopic{ID: uuid(1), Name: "a"}, CodeInvalid},
		"range without replicas": {&CreateTopic{ID: uuid(1), Name: "a", Ranges: make([][]vtop.NodeName, 1)}, CodeInvalid},
		"two replicas on a node": {&CreateTopic{ID: uuid(1), Name: "a", Ranges: [][]vtop.NodeName{{"n1", "n1"}}},
			CodeInvalid},
		"too many ranges": {&CreateTopic{ID: uuid(1), Name: "a",
			Ranges: make([][]vtop.NodeName, MaxRangesPerTopic+1)}, CodeLimit},
		"a long value":         {&AlterTopicConfig{Topic: uuid(1), Set: map[string]string{"k": long}}, CodeLimit},
		"an empty batch":       {&GrantLeases{}, CodeInvalid},
		"too many items":       {&ReleaseLeases{Items: make([]Release, MaxItems+1)}, CodeLimit},
		"floor above log end":  {&ReportFloors{Items: []FloorReport{{r0, 1, 1, 5, 4, 4, nil, 0, nil}}}, CodeInvalid},
		"quorum above log end": {&ReportFloors{Items: []FloorReport{{r0, 1, 1, 4, 5, 4, nil, 0, nil}}}, CodeInvalid},
		"acknowledged above log end": {&ReportFloors{Items: []FloorReport{{r0, 1, 1, 4, 4, 4, []ReplicaEnd{{1, 5}}, 0, nil}}},
			CodeInvalid},
		"replica acknowledges twice": {&ReportFloors{Items: []FloorReport{{r0, 1, 1, 4, 4, 4, []ReplicaEnd{{1, 4}, {1, 4}},
			0, nil}}},
			CodeInvalid},
		"negative start": {&StartEpochs{Items: []EpochStart{{r0, 1, -1}}}, CodeInvalid},
		"an empty segment": {&RegisterSegment{Range: r0, Epoch: 1, Config: 1, Base: 5, End: 5, Bytes: 1,
			Root: [32]byte{1}}, CodeInvalid},
		"learner with an id": {&ChangeReplicas{Range: r0, Epoch: 1, Config: 1, Change: AddLearner, Node: "n1",
			ReplicaID: 1}, CodeInvalid},
		"lost without a reason": {&MarkReplicasLost{Node: "n1", Storage: uuid(1), Incarnation: 1,
			Items: []LostReplica{{r0, 1}}}, CodeInvalid},
		"a block of no ids":      {&AllocateProducerIDs{Node: "n1", Incarnation: 1}, CodeInvalid},
		"text that is not utf-8": {&ReleaseLeases{Items: []Release{{r0, 1, "\xff"}}}, CodeInvalid},
	} {
		_, err := Encode(c.cmd)
		if !errors.Is(err, &Refusal{Code: c.code}) {
			t.Errorf("%s: error %v, want code %q", name, err, c.code)
		}
	}
}

func TestCheckProposal(t *testing.T) {
	fresh := NewState()
	if err := fresh.CheckProposal(&AllocateProducerIDs{Node: "n1", Incarnation: 1, Count: 1}); !errors.Is(err,
		vtop.ErrNotReady) {
		t.Errorf("before bootstrap: %v", err)
	}
	if err := fresh.CheckProposal(&BootstrapCluster{ID: uuid(1), Level: 1}); err != nil {
		t.Errorf("bootstrap: %v", err)
	}
	w := newWorld(t)
	if err := w.s.CheckProposal(&GrantLeases{}); !errors.Is(err, &Refusal{Code: CodeInvalid}) {
		t.Errorf("bad shape: %v", err)
	}
	if err := w.s.CheckProposal(w.grantOf("n1")); err != nil {
		t.Errorf("grant: %v", err)
	}
	below := w.s.fork()
	below.cluster.Level = 0 // like a command from a higher feature level
	if err := below.CheckProposal(w.grantOf("n1")); !errors.Is(err, &Refusal{Code: CodeLevel}) {
		t.Errorf("above the cluster's level: %v", err)
	}
	if _, outs := below.Apply(99, w.grantOf("n1")); outs[0].Refusal == nil || outs[0].Refusal.Code != CodeLevel {
		t.Errorf("apply above the cluster's level: %+v", outs[0])
	}
}

func FuzzDecode(f *testing.F) {
	for _, cmd := range samples() {
		b, err := Encode(cmd)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte{commandFormat, 0, 9, 0xa1, 1, 0x9a, 0xff, 0xff, 0xff, 0xff})
	w := newWorld(&testing.T{})
	w.lead("n1", 0)
	w.grantSlot("readers", "n1")
	w.grantSlot("others", "n1")
	f.Fuzz(func(t *testing.T, b []byte) {
		cmd, err := Decode(b)
		if err != nil {
			return
		}
		// Every command that can be decoded can be applied without breaking an invariant, however malformed it is.
		if level, ok := cmd.(*SetFeatureLevel); ok && level.Level > LevelMax {
			return // stops the node, as it should
		}
		next, _ := w.s.Apply(w.s.Index()+1, cmd)
		if err := next.Check(); err != nil {
			t.Fatalf("%+v: %v", cmd, err)
		}
		again, err := Encode(cmd)
		if err != nil {
			return // a shape that no proposer sends
		}
		back, err := Decode(again)
		if err != nil || !reflect.DeepEqual(cmd, back) {
			t.Fatalf("wrote %+v, read %+v (%v)", cmd, back, err)
		}
	})
}

func TestClip_TextFitsIntoACommand(t *testing.T) {
	for _, text := range []string{"short",
		strings.Repeat("x", MaxText+1), "x" + strings.Repeat("é", MaxText), "x\xff"} {
		cmd := &CancelRepairs{IDs: []RepairID{1}, Reason: Clip(text), At: 1}
		if err := Check(cmd); err != nil {
			t.Errorf("%.10q: %v", text, err)
		}
		if _, err := Encode(cmd); err != nil {
			t.Errorf("%.10q: %v", text, err)
		}
	}
}

var moved = []SourceOffsets{{"g", []GroupOffset{{rangeID(3, 1), 2, 3, "m", 4, true}}}}

func mustEncode(t testing.TB, cmd Command) []byte {
	t.Helper()
	b, err := Encode(cmd)
	if err != nil {
		t.Fatalf("%s: %v", OpOf(cmd), err)
	}
	return b
}
