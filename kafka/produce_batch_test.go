package kafka

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/topicconfig"
)

// test/clients compares many more batches with Apache Kafka.
func TestProduce_RecordsAreValidatedUnlessTheTopicOptsOut(t *testing.T) {
	garbage := append(oneBatch("x", nil)[:batch.HeaderSize], bytes.Repeat([]byte{0xff}, 20)...)
	garbage.Reseal()
	expanding := batch.Build(batch.Spec{Codec: batch.CodecZstd, Records: []batch.Record{{Key: []byte("k"),
		Value: make([]byte, batch.MaxPlainBytes)}}})
	const optOut = topicconfig.ValidateRecords
	for name, tc := range map[string]struct {
		config map[string]string
		batch  batch.Batch
		want   *kerr.Error
	}{
		"invalid records are refused by default": {nil, garbage, kerr.InvalidRecord},
		"a topic opts out":                       {map[string]string{optOut: "false"}, garbage, nil},
		"a compacted topic still needs its keys": {map[string]string{optOut: "false", "cleanup.policy": "compact"},
			garbage, kerr.InvalidRecord},
		"a batch may expand far":         {nil, expanding, nil},
		"but not too far for compaction": {map[string]string{"cleanup.policy": "compact"}, expanding, kerr.MessageTooLarge},
	} {
		c := newFakeCluster(t, 1, nil)
		mustSucceed(t, errOf(c.nodes[0].CreateTopic(t.Context(), "t", 1, 1, tc.config)))
		wantCode(t, name, produced(dial(t, c.nodes[0]).ask(t, produceRequest(9, 1, "t", 0, tc.batch))).ErrorCode, tc.want)
	}
}

func TestProduce_GreatestTimeOfTheHeaderIsCorrected(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	r := c.topic("t", 1)[0]
	b := batch.Build(batch.Spec{Records: []batch.Record{{Timestamp: 1000}, {Timestamp: 3000}, {Timestamp: 2000}}})
	b.SetMaxTimestamp(-1) // as sarama sends it
	wantCode(t, "produce", produced(dial(t, c.nodes[0]).ask(t, produceRequest(9, 1, "t", 0, b))).ErrorCode, nil)
	if stored := c.log(r).batches[0]; stored.MaxTimestamp() != 3000 || stored.Check() != nil {
		t.Errorf("stored the time %d, %v; want 3000", stored.MaxTimestamp(), stored.Check())
	}
}

// The fake cluster is at feature level 1, where an older node would not know the setting.
func TestConfigs_OptOutNeedsItsFeatureLevel(t *testing.T) {
	_, conn := dialTopic(t, 1, "t", 1)
	created := conn.ask(t, &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "u",
		NumPartitions: 1, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: topicconfig.ValidateRecords, Value: new("false")}}}}}).(*kmsg.CreateTopicsResponse).Topics[0]
	altered := conn.ask(t, &kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.AlterConfigsRequestResourceConfig{
			{Name: topicconfig.ValidateRecords, Value: new("false")}}}}}).(*kmsg.AlterConfigsResponse).Resources[0]
	for _, message := range []*string{created.ErrorMessage, altered.ErrorMessage} {
		if message == nil || !strings.Contains(*message, "needs feature level 2") {
			t.Errorf("got %+v and %+v, want refusals that name the level", created, altered)
		}
	}
}
