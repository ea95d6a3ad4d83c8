package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

// kafkajs numbers and encodes batches as that client does: each attempt has a new time and takes the next sequence
// numbers, and an error in any range gives back the numbers of all ranges.
type kafkajs struct {
	*rawProducer
	codec batch.Codec
	next  map[string]int32
	clock int64
}

// send makes one attempt to write the values, which spaces separate, to each topic. It returns the first error.
func (k *kafkajs) send(values string, topics ...string) error {
	k.clock++
	var records []batch.Record
	for value := range strings.FieldsSeq(values) {
		records = append(records, batch.Record{Timestamp: k.clock, Value: []byte(value)})
	}
	req := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 60_000}
	for _, topic := range topics {
		b := batch.Build(batch.Spec{Codec: k.codec, Records: records,
			Producer: &batch.Producer{ID: k.ID, Epoch: k.Epoch, Sequence: k.next[topic]}})
		if k.id != "" {
			req.TransactionID = &k.id
			b.SetTransactional(true)
		}
		req.Topics = append(req.Topics, produceRequest(7, -1, topic, 0, b).Topics...)
	}
	for _, topic := range k.conn.ask(k.t, req).(*kmsg.ProduceResponse).Topics {
		if err := kerr.ErrorForCode(topic.Partitions[0].ErrorCode); err != nil {
			return err
		}
	}
	for _, topic := range topics {
		k.next[topic] += int32(len(records))
	}
	return nil
}

func (k *kafkajs) expectSent(want error, values string, topics ...string) {
	k.t.Helper()
	if got := k.send(values, topics...); got != want {
		k.t.Fatalf("send %q to %v: got %v, want %v", values, topics, got, want)
	}
}

// sendUntilDelivered accepts only a temporary error.
func (k *kafkajs) sendUntilDelivered(values, topic string) {
	k.t.Helper()
	eventually(k.t, values+" is delivered", func() bool {
		err := k.send(values, topic)
		if err != nil && err != kerr.NotEnoughReplicas {
			k.t.Fatalf("send %q: %v", values, err)
		}
		return err == nil
	})
}

// afterRecreation returns a producer that has written a to both topics. The second was then created again.
func afterRecreation(t *testing.T, n *realNode, codec batch.Codec, kept, recreated string) *kafkajs {
	k := &kafkajs{rawProducer: n.connect(t, ""), codec: codec, next: map[string]int32{}}
	k.ID, k.Epoch = 7, 0
	n.topic(t, kept)
	id := n.topic(t, recreated)
	k.expectSent(nil, "a", kept, recreated)
	mustSucceed(t, n.DeleteTopic(t.Context(), id))
	n.topic(t, recreated)
	return k
}

// refusedInPart returns a producer whose b is stored in the topic kept, and was refused in the topic recreated.
func refusedInPart(t *testing.T, n *realNode, codec batch.Codec, kept, recreated string) *kafkajs {
	k := afterRecreation(t, n, codec, kept, recreated)
	k.next[recreated]++ // another leader has acknowledged a batch
	k.expectSent(kerr.NotEnoughReplicas, "b", kept, recreated)
	return k
}

// As on Apache Kafka, no error makes kafkajs distribute the messages of its call again.
func TestProduce_AcknowledgedProducerContinuesInARecreatedTopic(t *testing.T) {
	n := startRealNode(t)
	k := afterRecreation(t, n, batch.CodecNone, "kept", "recreated")
	k.expectSent(nil, "b", "kept", "recreated")
	k.expectSent(nil, "c", "kept")
	k.expectRead(12, "kept", 0, "a b c/3/3")
	k.expectRead(12, "recreated", 0, "b/1/1")
}

// I14: the acknowledgement of a lets only b begin, even if c arrives first.
func TestProduce_NoBatchOvertakesInARecreatedTopic(t *testing.T) {
	n := startRealNode(t)
	k := afterRecreation(t, n, batch.CodecNone, "kept", "recreated")
	k.next["recreated"] = 2
	k.expectSent(kerr.NotEnoughReplicas, "c", "recreated")
	k.next["recreated"] = 1
	k.expectSent(nil, "b", "recreated")
	k.expectSent(nil, "c", "recreated")
	k.expectRead(12, "recreated", 0, "b c/2/2")
}

func TestProduce_ReusedSequenceIsNoRetry(t *testing.T) {
	t.Parallel()
	n := startRealNode(t)
	for name, c := range map[string]struct {
		codec        batch.Codec
		values, want string
	}{
		"same-count": {batch.CodecNone, "c", "a b c/3/3"},
		"more":       {batch.CodecNone, "c d", "a b c d/4/4"},
		"compressed": {batch.CodecGzip, "c", "a b c/3/3"},
	} {
		t.Run(name, func(t *testing.T) {
			k := refusedInPart(t, n, c.codec, name, name+"-recreated")
			k.expectSent(kerr.NotEnoughReplicas, c.values, name)
			k.expectSent(nil, "b", name, name+"-recreated")
			k.expectSent(nil, c.values, name)
			k.expectRead(12, name, 0, c.want)
			k.expectRead(12, name+"-recreated", 0, "b/1/1")
		})
	}
	t.Run("two requests would wait for each other", func(t *testing.T) {
		k := refusedInPart(t, n, batch.CodecNone, "both", "both-recreated")
		k.expectSent(kerr.NotEnoughReplicas, "c", "both", "both-recreated")
		k.expectSent(nil, "b", "both-recreated", "both")
		k.expectSent(nil, "c", "both", "both-recreated")
		k.expectRead(12, "both", 0, "a b c/3/3")
		k.expectRead(12, "both-recreated", 0, "c b c/3/3")
	})
	t.Run("the application gives b up", func(t *testing.T) {
		t.Parallel()
		k := refusedInPart(t, n, batch.CodecNone, "abandoned", "abandoned-recreated")
		k.sendUntilDelivered("c d", "abandoned")
		k.expectSent(nil, "e", "abandoned")
		k.expectRead(12, "abandoned", 0, "a b c d e/5/5")
	})
	t.Run("the next transaction repeats the work of an aborted one", func(t *testing.T) {
		t.Parallel()
		k := &kafkajs{rawProducer: n.producer(t, "again"), next: map[string]int32{"forgotten": 40}}
		n.topic(t, "aborted")
		n.topic(t, "forgotten")
		k.expect(k.add(3, "aborted", 0))
		k.expect(k.add(3, "forgotten", 0))
		k.expectSent(kerr.NotEnoughReplicas, "b", "aborted", "forgotten")
		k.expect(k.end(3, false))
		k.expect(k.add(3, "aborted", 0))
		k.sendUntilDelivered("b", "aborted")
		k.expect(k.end(3, true))
		k.expectRead(12, "aborted", 0, "b/4/4")
	})
}
