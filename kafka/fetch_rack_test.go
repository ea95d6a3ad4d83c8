package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestFetch_Referrals(t *testing.T) {
	c := newFakeCluster(t, 3, nil)
	c.topic("t", 1)
	dial(t, c.nodes[0]).ask(t, produceRequest(9, -1, "t", 0, oneBatch("x", nil)))
	c.set(func(c *fakeCluster) { c.down["n3"] = true })
	for _, tc := range []struct {
		name     string
		node     int
		rack     string
		offset   int64
		referred int32
		err      error
	}{
		{"the leader refers to a follower in the rack", 0, "rack-n2", 0, 2, nil},
		{"the leader serves its own rack", 0, "rack-n1", 0, -1, nil},
		{"the leader serves a rack that is down", 0, "rack-n3", 0, -1, nil},
		{"the leader itself reports an offset out of range", 0, "rack-n2", 5, -1, kerr.OffsetOutOfRange},
		{"a follower that cannot serve refers to the leader", 1, "rack-n2", 5, 1, nil},
		{"a follower refuses another rack", 1, "rack-n3", 0, -1, kerr.NotLeaderForPartition},
	} {
		for _, version := range []int16{11, 12} {
			req := fetchRequest(version, "t", 0, tc.offset)
			req.Rack = tc.rack
			p := fetched(dial(t, c.nodes[tc.node]).ask(t, req))
			if kerr.ErrorForCode(p.ErrorCode) != tc.err || p.PreferredReadReplica != tc.referred ||
				(len(p.RecordBatches) > 0) != (tc.referred < 0 && tc.err == nil) {
				t.Errorf("%s, v%d: %+v", tc.name, version, p)
			}
		}
	}
}
