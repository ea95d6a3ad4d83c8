package format1

import (
	"maps"
	"slices"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// The commands about topics and quotas.

func (s *State) createTopic(c *pb.CreateTopic) {
	id := string(c.Id)
	_, named := s.names[c.Name]
	_, exists := s.topics.Get(id)
	_, deleted := s.tombstones.Get(id)
	if named || exists || deleted || s.topics.Len() >= maxTopics || !s.canPlace(c.Ranges) {
		return
	}
	t := &pb.TopicRecord{Id: c.Id, Name: c.Name, Config: c.Config, ConfigVersion: 1, CreatedAt: c.At}
	s.putTopic(t)
	s.addRanges(t, c.Ranges)
}

func (s *State) putTopic(t *pb.TopicRecord) {
	s.topics.Set(string(t.Id), t)
	s.names[t.Name] = string(t.Id)
}

func (s *State) createRanges(c *pb.CreateRanges) {
	t, ok := s.topics.Get(string(c.Topic))
	if ok && t.Ranges == c.Expected && int(t.Ranges)+len(c.Ranges) <= maxRangesPerTopic && s.canPlace(c.Ranges) {
		s.addRanges(t, c.Ranges)
	}
}

func (s *State) canPlace(ranges []*pb.Placement) bool {
	for _, p := range ranges {
		if slices.ContainsFunc(p.Nodes, func(name string) bool { return !s.present(name, 0) }) {
			return false
		}
	}
	return s.ranges.Len()+len(ranges) <= maxRanges
}

func (s *State) addRanges(t *pb.TopicRecord, ranges []*pb.Placement) {
	for _, p := range ranges {
		r := &pb.RangeRecord{Id: &pb.RangeID{Topic: t.Id, Index: t.Ranges}, Preferred: p.Nodes, ConfigVersion: 1,
			LastEpoch: s.cluster.FirstEpoch, QuorumPosition: noOffset}
		for _, node := range p.Nodes {
			s.addReplica(r, node, voter)
		}
		s.ranges.Set(rangeKey(r.Id), r)
		t.Ranges++
	}
}

func (s *State) deleteTopic(c *pb.DeleteTopic) {
	t, ok := s.topics.Delete(string(c.Id))
	if !ok {
		return
	}
	delete(s.names, t.Name)
	for _, r := range withPrefix(&s.ranges, string(c.Id)) {
		s.cluster.FirstEpoch = max(s.cluster.FirstEpoch, r.LastEpoch)
		s.ranges.Delete(rangeKey(r.Id))
		delete(s.catalogues, rangeKey(r.Id))
		for _, job := range s.activeRepairs(r.Id) {
			s.endRepair(job, stepCancelled, textTopicDeleted)
		}
	}
	for _, g := range s.groups.Values() {
		for _, o := range withPrefix(&g.offsets, string(c.Id)) {
			g.offsets.Delete(rangeKey(o.Range))
			s.groupBytes -= offsetBytes(o)
		}
	}
	s.putTombstone(&pb.TombstoneRecord{Topic: c.Id, Name: t.Name, Index: s.Index(), DeletedAt: c.At})
}

func (s *State) putTombstone(t *pb.TombstoneRecord) {
	s.tombstones.Set(string(t.Topic), t)
	s.deleted.Set(t.Index, string(t.Topic))
	for s.deleted.Len() > maxTombstones {
		_, oldest, _ := s.deleted.PopMin()
		s.tombstones.Delete(oldest)
	}
}

func configOf(list []*pb.KeyValue) map[string]string {
	config := make(map[string]string, len(list))
	for _, kv := range list {
		config[kv.Key] = kv.Value
	}
	return config
}

func (s *State) alterTopicConfig(c *pb.AlterTopicConfig) {
	t, ok := s.topics.Get(string(c.Topic))
	if !ok || c.Expected != 0 && c.Expected != t.ConfigVersion {
		return
	}
	config := configOf(t.Config)
	for _, key := range c.Delete {
		delete(config, key)
	}
	maps.Copy(config, configOf(c.Set))
	if len(config) > maxConfigKeys || maps.Equal(config, configOf(t.Config)) {
		return
	}
	t.Config = nil
	for _, key := range slices.Sorted(maps.Keys(config)) {
		t.Config = append(t.Config, &pb.KeyValue{Key: key, Value: config[key]})
	}
	t.ConfigVersion++
}

// quotaKey puts the default quota first.
func quotaKey(isDefault bool, client []byte) string {
	if isDefault {
		return ""
	}
	return "=" + string(client)
}

func (s *State) alterClientQuotas(c *pb.AlterClientQuotas) {
	for _, item := range c.Items {
		key := quotaKey(item.Default, item.Client)
		q, had := s.quotas.Get(key)
		if !had {
			q = &pb.QuotaRecord{Default: item.Default, Client: item.Client}
		}
		if item.SetProduce {
			q.Produce = item.Produce
		}
		if item.SetFetch {
			q.Fetch = item.Fetch
		}
		if q.Produce == 0 && q.Fetch == 0 {
			s.quotas.Delete(key)
		} else if s.quotas.Len() < maxQuotas {
			s.quotas.Set(key, q)
		}
	}
}
