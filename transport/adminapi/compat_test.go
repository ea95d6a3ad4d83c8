package adminapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
)

// Each case is a method of Client, its arguments, and the request that a node must receive.
var formerCalls = []struct {
	method string
	args   []any
	want   string
}{
	{"Status", nil, "GET /v1/status"},
	{"Nodes", nil, "GET /v1/nodes"},
	{"Topics", nil, "GET /v1/topics"},
	{"Topic", []any{"t"}, "GET /v1/topics/t"},
	{"CreateTopic", []any{CreateTopicRequest{Name: "t"}}, `POST /v1/topics {"name":"t","ranges":0,"replicas":0}`},
	{"DeleteTopic", []any{"t"}, "DELETE /v1/topics/t"},
	{"Leases", []any{"t"}, "GET /v1/leases?topic=t"},
	{"Lease", []any{"t", 2}, "GET /v1/leases/t/2"},
	{"TransferLease", []any{"t", 2, "n1"}, `POST /v1/leases/t/2/transfer {"to":"n1"}`},
	{"Segments", []any{"t", 2, "n1"}, "GET /v1/segments/t/2?node=n1"},
	{"Local", []any{""}, "GET /v1/local?topics=%2A"},
	{"LocalSegments", []any{"t", 2}, "GET /v1/local/segments/t/2"},
	{"SubmitRepairs", []any{RepairRequest{Topic: "t", Destination: "n1"}},
		`POST /v1/repairs {"topic":"t","range":0,"destination":"n1"}`},
	{"Repairs", []any{true}, "GET /v1/repairs?all=true"},
	{"Repair", []any{7}, "GET /v1/repairs/7"},
	{"CancelRepair", []any{7}, "POST /v1/repairs/7/cancel"},
	{"Seal", []any{"t", 2, SealRequest{Epoch: 3}}, `POST /v1/ranges/t/2/seal {"epoch":3}`},
	{"Pins", nil, "GET /v1/pins"},
	{"DrainNode", []any{"n1", DrainRequest{Cancel: true}}, `POST /v1/nodes/n1/drain {"cancel":true}`},
	{"DrainStatus", []any{"n1"}, "GET /v1/nodes/n1/drain"},
	{"RemoveNode", []any{"n1"}, "DELETE /v1/nodes/n1"},
	{"ReplaceNode", []any{"n1", ReplaceRequest{With: "n2"}}, `POST /v1/nodes/n1/replace {"with":"n2"}`},
	{"SafeToStop", []any{"n1"}, "GET /v1/nodes/n1/safe-to-stop"},
	{"HealStatus", nil, "GET /v1/heal"},
	{"PauseHeal", []any{"x"}, `POST /v1/heal/pause {"why":"x"}`},
	{"ResumeHeal", nil, "POST /v1/heal/resume"},
	{"RecoverRange", []any{"t", 2, RecoverRequest{From: "n1", DryRun: true}},
		`POST /v1/ranges/t/2/recover {"from":"n1","dry_run":true}`},
	{"Scrub", []any{ScrubRequest{Range: -1}, ignoreVerdict}, `POST /v1/scrub {"range":-1}`},
	{"LocalScrub", []any{ScrubRequest{Range: -1}, ignoreVerdict}, `POST /v1/local/scrub {"range":-1}`},
	{"Groups", nil, "GET /v1/groups"},
	{"Group", []any{"g"}, "GET /v1/group?id=g"},
	{"DeleteGroup", []any{"g", "n1"}, "DELETE /v1/group?at=n1&id=g"},
	{"ResetOffsets", []any{ResetRequest{Group: "g", Topic: "t"}, "n1"},
		`POST /v1/group/reset?at=n1 {"group":"g","topic":"t","range":0,"to":"","offset":0,"dry_run":false}`},
	{"LocalGroups", nil, "GET /v1/local/groups"},
	{"LocalOffsets", []any{"id", 5}, "GET /v1/local/offsets?at=5&topic_id=id"},
	{"StateHashes", nil, "GET /v1/state-hash"},
	{"LocalStateHash", []any{9, 2_000_000}, "GET /v1/local/state-hash?index=9&wait_ms=2"},
	{"Drill", []any{DrillRequest{Node: "n1", Fault: DrillKill}}, `POST /v1/local/drill {"node":"n1","fault":"kill"}`},
}

func ignoreVerdict(ScrubVerdict) error { return nil }

// relay implements all handler interfaces by calling another node.
type relay struct{ *Client }

func (r relay) Scrub(ctx context.Context, req ScrubRequest, found func(ScrubVerdict) error) error {
	_, err := r.Client.Scrub(ctx, req, found)
	return err
}

func (r relay) LocalScrub(ctx context.Context, req ScrubRequest, found func(ScrubVerdict) error) error {
	_, err := r.Client.LocalScrub(ctx, req, found)
	return err
}

func clientOf(t *testing.T, h http.Handler) *Client {
	server := httptest.NewServer(h)
	c := NewClient(server.Listener.Addr().String(), nil)
	t.Cleanup(server.Close)
	t.Cleanup(c.Close)
	return c
}

// The node refuses each request with an error that quotes it. A NewHandlerServer in between must change nothing.
func TestCompat_ClientMethodsAndHandlersCarryTheirArguments(t *testing.T) {
	direct := clientOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		writeError(w, Errorf(CodeConflict, "%s", strings.TrimSpace(fmt.Sprintf("%s %s %s", r.Method, r.URL, body))))
	}))
	relayed := clientOf(t, NewHandlerServer(relay{direct}, Hooks{}))
	for name, c := range map[string]*Client{"direct": direct, "relayed": relayed} {
		for _, call := range formerCalls {
			method := reflect.ValueOf(c).MethodByName(call.method)
			in := []reflect.Value{reflect.ValueOf(t.Context())}
			for i, arg := range call.args {
				in = append(in, reflect.ValueOf(arg).Convert(method.Type().In(i+1)))
			}
			out := method.Call(in)
			err, _ := out[len(out)-1].Interface().(error)
			if got, ok := errors.AsType[*Error](err); !ok || got.Message != call.want {
				t.Errorf("%s %s: got %v, want %s", name, call.method, err, call.want)
			}
		}
	}
	if status, err := direct.Status(t.Context()); status == nil || err == nil {
		t.Errorf("after an error: got %v, %v, want an empty status", status, err)
	}
}

func TestGuard_ServesOnlyProbesAndMetricsUnderAnyHostName(t *testing.T) {
	page := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	s := NewHandlerServer(relay{}, Hooks{Healthz: page, Readyz: page, Metrics: page, Page: page})
	for url, want := range map[string]int{
		"vtop.example/healthz": 200, "vtop.example/readyz": 200, "vtop.example/metrics": 200,
		"vtop.example/debug/pprof/": 403, "vtop.example/v1/status": 403, "vtop.example/metrics/more": 403,
		"localhost/debug/pprof/": 200, "localhost/v1/unknown": 404,
	} {
		w := httptest.NewRecorder()
		if s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://"+url, nil)); w.Code != want {
			t.Errorf("%s: got %d, want %d", url, w.Code, want)
		}
	}
}
