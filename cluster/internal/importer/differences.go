package importer

import (
	"context"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// WatchSettings lets a move compare this node's settings with the source's. They have the names of a Kafka broker's.
func (s *Service) WatchSettings(settings func() map[string]string) { s.settings.Store(&settings) }

// differences returns notes on what applications may notice after the move of some topics.
func (s *Service) differences(ctx context.Context, client *imports.Source, meta imports.SourceMetadata,
	topics []match) (notes []adminapi.Reason) {
	notes = topicDifferences(topics)
	if ahead := client.TopicsAhead(ctx, meta, agingTopics(topics)); len(ahead) > 0 {
		notes = append(notes, adminapi.Reason{Subject: phrase.UpTo(10, ahead), Message: "records have timestamps in the " +
			"future. Kafka counts retention.ms from those, but vtop from the write, so it deletes them sooner",
			Hint: "to keep them as long, raise retention.ms here first with vtopctl topic alter"})
	}
	there, err := client.BrokerSettings(ctx, meta.Brokers[0])
	if here := s.settings.Load(); err != nil {
		e := imports.Explain(err)
		notes = append(notes, adminapi.Reason{Subject: "brokers", Message: "their limits cannot be compared with this " +
			"cluster's, because " + e.Message, Hint: e.Hint})
	} else if here != nil {
		for _, d := range imports.BrokerDifferences(there, (*here)()) {
			notes = append(notes, adminapi.Reason{Subject: "brokers", Message: d.Message, Hint: d.Hint})
		}
	}
	if client.ServesOldClients(ctx) {
		notes = append(notes, adminapi.Reason{Subject: "clients", Message: "the source also serves clients from before " +
			"Kafka 2.1. vtop has the versions of Kafka 4, which may refuse them", Hint: "upgrade such clients first"})
	}
	return notes
}

// agingTopics returns the names of those that delete records by their age.
func agingTopics(topics []match) (names []string) {
	for _, m := range topics {
		if topicconfig.Parse(m.settings).RetentionTime >= 0 {
			names = append(names, m.Name)
		}
	}
	return names
}

func topicDifferences(topics []match) (notes []adminapi.Reason) {
	var order []imports.Difference
	names := map[imports.Difference][]string{}
	for _, m := range topics {
		here := m.settings
		if m.here != nil {
			here = m.here.Settings()
		}
		for _, d := range imports.TopicDifferences(m.settings, here) {
			if names[d] = append(names[d], m.Name); len(names[d]) == 1 {
				order = append(order, d)
			}
		}
	}
	for _, d := range order {
		notes = append(notes, adminapi.Reason{Subject: phrase.UpTo(10, names[d]), Message: d.Message, Hint: d.Hint})
	}
	return notes
}
