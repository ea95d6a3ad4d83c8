//go:build cluster

package clients

import "testing"

// Tests every feature with the releases of late 2024, against three vtopd processes.
func TestClients_Old(t *testing.T) { plainMatrix(t, "old", oldClients(), oldFeatures()) }

func oldFeatures() []feature { return append(allFeatures(), pausedFeatures()...) }

// oldClients has the release of each client that was the newest at the end of 2024. For kafkajs, that is the one in
// allClients.
func oldClients() []*client {
	return []*client{
		{name: "kcat", prepare: kcat(older), madeByProducing: true},
		{name: "confluent-kafka", prepare: python(older, "confluent.py")},
		{name: "kafka-python", prepare: python(older, "kafkapython.py")},
		{name: "franz-go", prepare: golang(older, "franz"), sendsOffsetsLate: true},
		{name: "sarama", prepare: golang(older, "sarama"), sendsOffsetsLate: true},
		{name: "kafka-go", prepare: golang(older, "kafkago")},
		{name: "Java client", prepare: java(older)},
		{name: "Kafka console tools", prepare: console(older)},
	}
}
