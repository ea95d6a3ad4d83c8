package deletion

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The node has no CountLocalUnread, like an earlier release, and each row takes one more route away.
func TestPredict_NodeLacksARoute(t *testing.T) {
	responses := map[string]any{
		"/v1/topics":       []adminapi.Topic{{Name: "t"}},
		"/v1/leases/t":     []adminapi.Lease{{Topic: "t"}},
		"/v1/segments/t/0": []adminapi.Segment{{End: 10, SizeBytes: 500, State: "tail"}},
		"/v1/groups":       []adminapi.Group{{Group: "g"}},
		"/v1/group":        adminapi.GroupDetail{CommittedDetail: []adminapi.GroupOffset{{Topic: "t", Offset: 3}, {}}},
	}
	for missing, want := range map[string]struct{ records, unread int64 }{
		"": {10, 7}, "/v1/group": {10, 0}, "/v1/groups": {10, 0}, "/v1/segments/t/0": {}, "/v1/leases/t": {},
		"/v1/topics": {},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				t.Errorf("the preview sent %s %s", r.Method, r.URL)
			}
			if response, ok := responses[r.URL.Path]; ok && r.URL.Path != missing {
				_ = json.NewEncoder(w).Encode(response) // the client reports a failure
			} else {
				http.NotFound(w, r)
			}
		}))
		p := Predict(t.Context(), adminapi.NewClient(server.Listener.Addr().String(), nil), adminapi.ConfigureTopicRequest{
			TopicRequest: adminapi.TopicRequest{Topic: "t"}, Set: map[string]string{"retention.ms": "7"}})
		server.Close()
		if !p.Deletes() || p.Refusal != nil || p.Expired.Records != want.records || p.Unread["g"] != want.unread ||
			(p.LossUnknown+p.UnreadUnknown == "") != (missing == "") {
			t.Errorf("without %q: got %+v, want %+v", missing, p, want)
		}
	}
}

func TestPredict_LeaderIsStillCreatingItsReplica(t *testing.T) {
	mux := adminapi.NewServer(adminapi.Guard{}, audit.New(hclog.NewNullLogger()))
	adminapi.ListTopics.Handle(mux, func(context.Context, adminapi.None) ([]adminapi.Topic, error) {
		return []adminapi.Topic{{Name: "t"}}, nil
	})
	adminapi.GetTopicLeases.Handle(mux, func(context.Context, adminapi.TopicRequest) ([]*adminapi.LeaseDetail, error) {
		return []*adminapi.LeaseDetail{{Lease: adminapi.Lease{Topic: "t"}}}, nil
	})
	var created atomic.Bool
	adminapi.ListSegments.Handle(mux, func(context.Context, adminapi.SegmentsRequest) ([]adminapi.Segment, error) {
		if !created.Swap(true) {
			return nil, adminapi.Errorf(adminapi.CodeNotFound, "node n2 has no replica of t/0")
		}
		return nil, nil
	})
	server := httptest.NewServer(mux)
	defer server.Close()

	p := Predict(t.Context(), adminapi.NewClient(server.Listener.Addr().String(), nil), adminapi.ConfigureTopicRequest{
		TopicRequest: adminapi.TopicRequest{Topic: "t"}, Set: map[string]string{"retention.ms": "7"}})
	if p.Deletes() || !created.Load() {
		t.Errorf("got %+v, want an empty topic that was measured and loses nothing", p)
	}
}

func TestPredict_FullDiskAndAnOpenTransaction(t *testing.T) {
	mux := adminapi.NewServer(adminapi.Guard{}, audit.New(hclog.NewNullLogger()))
	answer(mux, adminapi.ListTopics, []adminapi.Topic{{Name: "t"}})
	answer(mux, adminapi.ListNodes, []adminapi.Node{{Name: "n1", DiskState: "full"}})
	answer(mux, adminapi.GetTopicLeases, []*adminapi.LeaseDetail{{Lease: adminapi.Lease{Topic: "t", Holder: "n1",
		HighWatermark: 10, Replicas: []adminapi.Replica{{Node: "n1", Role: "voter"}}}}})
	answer(mux, adminapi.ListSegments, []adminapi.Segment{{End: 10, SizeBytes: 6e6, State: "tail"}})
	answer(mux, adminapi.ListTransactions, []adminapi.Transaction{{ID: "billing"}})
	server := httptest.NewServer(mux)
	defer server.Close()

	node, set := adminapi.NewClient(server.Listener.Addr().String(), nil), map[string]string{"retention.bytes": "4000000"}
	previews, err := PredictDefaults(t.Context(), node, adminapi.DefaultsRequest{Set: set})
	if err != nil || len(previews) != 1 {
		t.Fatalf("a new default gives %+v, %v", previews, err)
	}
	for _, p := range append(previews, Predict(t.Context(), node, adminapi.ConfigureTopicRequest{
		TopicRequest: adminapi.TopicRequest{Topic: "t"}, Set: set})) {
		if p.Deletes() || !p.FreesTooLittle() || p.FullDisks.Remedy == nil || p.FullDisks.OpenTransactions != 1 {
			t.Errorf("got %+v and %+v, want no deletion, a remedy and the transaction", p, p.FullDisks)
		}
	}
}

func answer[Req, Resp any](mux *adminapi.Server, route adminapi.Route[Req, Resp], resp Resp) {
	route.Handle(mux, func(context.Context, Req) (Resp, error) { return resp, nil })
}
