package kafka

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
)

// The expected values in this file are the answers of Apache Kafka 4.4 in test/kafkadiff.

func TestProduce_OnlyAWrongCRCIsRetriable(t *testing.T) {
	_, conn := dialTopic(t, 1, "t", 1)
	const lastDelta, count = 23, 57 // positions in the header
	with := func(codec batch.Codec, values map[int]uint32) batch.Batch {
		b := batch.Build(batch.Spec{Codec: codec, Records: make([]batch.Record, 2)})
		for at, value := range values {
			binary.BigEndian.PutUint32(b[at:], value)
		}
		b.Reseal()
		return b
	}
	good, zstd := with(batch.CodecNone, nil), with(batch.CodecZstd, nil)
	damaged := with(batch.CodecNone, nil)
	damaged[count+3]++
	for _, row := range []struct {
		name    string
		version int16
		records []byte
		want    *kerr.Error
	}{
		{"the count was damaged on the way", 9, damaged, kerr.CorruptMessage},
		{"the count is 2^31-1", 9, with(batch.CodecNone, map[int]uint32{count: 1<<31 - 1, lastDelta: 1<<31 - 2}),
			kerr.InvalidRecord},
		{"the last delta is wrong", 9, with(batch.CodecGzip, map[int]uint32{lastDelta: 6}), kerr.InvalidRecord},
		{"the batch has no records", 9, batch.Build(batch.Spec{}), kerr.InvalidRecord},
		{"the batch is incomplete", 9, good[:len(good)-1], kerr.InvalidRecord},
		{"the base offset is 77", 9, with(batch.CodecNone, map[int]uint32{4: 77}), kerr.InvalidRecord},
		{"zstd in version 6", 6, zstd, kerr.UnsupportedCompressionType},
		{"zstd in version 7", 7, zstd, nil},
	} {
		wantCode(t, row.name, produced(conn.ask(t, produceRequest(row.version, -1, "t", 0, row.records))).ErrorCode, row.want)
	}
}

func TestFetch_OutOfRangeHasNoWatermarks(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	c.fill(t, "t", 0, 2, 10)
	p := fetched(dial(t, c.nodes[0]).ask(t, fetchRequest(12, "t", 0, 3)))
	if p.ErrorCode != kerr.OffsetOutOfRange.Code || p.HighWatermark != -1 || p.LogStartOffset != -1 {
		t.Errorf("got %+v, want OFFSET_OUT_OF_RANGE with the offsets -1", p)
	}
}

func TestListOffsets_ChecksTheVersionBeforeTheRange(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	p := dial(t, c.nodes[0]).ask(t, listOffsets(6, 1, -3)).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	wantCode(t, "the greatest timestamp of an unknown range in v6", p.ErrorCode, kerr.UnsupportedVersion)
}

func TestOffsetCommit_ToAnUnknownGroup(t *testing.T) {
	_, conn := dialTopic(t, 1, "t", 1)
	wantCode(t, "an unknown topic", conn.commit(t, commitRequest("g", "", -1, "none", 1)), kerr.UnknownTopicOrPartition)
	wantCode(t, "a member, with an unknown topic", conn.commit(t, commitRequest("g", "m", 3, "none", 1)),
		kerr.UnknownTopicOrPartition)
	req := commitRequest("g", "m", 3, "t", 1)
	for version, want := range map[int16]*kerr.Error{8: kerr.IllegalGeneration, 9: kerr.GroupIDNotFound} {
		req.Version = version
		wantCode(t, "a member", conn.commit(t, req), want)
	}
}

func TestOffsetFetch_ErrorOfTheGroupListsRangesOnlyInVersion1(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	conn := dial(t, c.nodes[0])
	c.set(func(c *fakeCluster) { c.notReady = true })
	req := &kmsg.OffsetFetchRequest{Version: 1, Group: "g",
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	wantCode(t, "v1", conn.ask(t, req).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].ErrorCode, kerr.NotCoordinator)
	req.Version = 2
	if resp := conn.ask(t, req).(*kmsg.OffsetFetchResponse); resp.ErrorCode == 0 || len(resp.Topics) > 0 {
		t.Errorf("v2: got %+v, want an error and no topics", resp)
	}
}

func TestDescribeConfigs_NamesDefaultsAfterBrokerSettings(t *testing.T) {
	v := view{state: fsm.NewState()}
	for _, entry := range v.topicConfigs(&fsm.Topic{Config: map[string]string{"cleanup.policy": "compact"}}) {
		var got []string
		for _, s := range entry.ConfigSynonyms {
			got = append(got, s.Name+"="+*s.Value)
		}
		if want, ok := map[string][]string{"cleanup.policy": {"cleanup.policy=compact", "log.cleanup.policy=delete"},
			"max.message.bytes": {"message.max.bytes=1048588"}, "retention.ms": nil}[entry.Name]; ok &&
			!slices.Equal(got, want) {
			t.Errorf("%s has the synonyms %q, want %q", entry.Name, got, want)
		}
	}
}

func TestAlterClientQuotas_RemovesAQuotaThatVtopLacks(t *testing.T) {
	change, err := quotaChange(&kmsg.AlterClientQuotasRequestEntry{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: entityUser}},
		Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "request_percentage", Remove: true},
			{Key: quotaProducer, Value: 5}}})
	if err != nil || change.Produce != 5 || change.SetFetch {
		t.Errorf("got %+v (%v), want only the producer's rate set", change, err)
	}
}
