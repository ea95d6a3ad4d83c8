package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/transport/tlsid"
)

// able is a fake that implements all repair calls.
type able struct {
	fake
	verdicts []ScrubVerdict
	// hold, if set, is called before the scrub's end.
	hold func(ctx context.Context)
}

func (a *able) handle(mux *Server) {
	a.fake.handle(mux)
	SubmitRepairs.Handle(mux, a.SubmitRepairs)
	ListRepairs.Handle(mux, a.Repairs)
	GetRepair.Handle(mux, a.Repair)
	CancelRepair.Handle(mux, a.CancelRepair)
	SealRange.Handle(mux, a.Seal)
	DrainNode.Handle(mux, a.DrainNode)
	GetDrain.Handle(mux, a.DrainStatus)
	RemoveNode.Handle(mux, a.RemoveNode)
	ReplaceNode.Handle(mux, a.ReplaceNode)
	GetSafeToStop.Handle(mux, a.SafeToStop)
	GetBalance.Handle(mux, a.BalanceStatus)
	PauseBalance.Handle(mux, a.PauseBalance)
	ResumeBalance.Handle(mux, a.ResumeBalance)
	GetHeal.Handle(mux, a.HealStatus)
	PauseHeal.Handle(mux, a.PauseHeal)
	ResumeHeal.Handle(mux, a.ResumeHeal)
	RecoverRange.Handle(mux, a.RecoverRange)
	ScrubRanges.Handle(mux, a.Scrub)
	ScrubLocal.Handle(mux, a.LocalScrub)
}

var job = Repair{ID: 5, Range: "lines/2", Destination: "d", Sources: []string{"a", "b"}, Step: StepTransferring,
	Gap: Unknown, ETAMS: Unknown,
	DroppedSources: []DroppedSource{{"c", "chunk 3"}}, CreatedAt: time.Unix(1, 0).UTC(), UpdatedAt: time.Unix(2, 0).UTC()}

func (a *able) SubmitRepairs(_ context.Context, req RepairRequest) ([]Repair, error) {
	return []Repair{job}, a.note("submit %+v", req)
}

func (a *able) Repairs(_ context.Context, req RepairsRequest) ([]Repair, error) {
	return nil, a.note("repairs %t", req.All)
}

func (a *able) Repair(_ context.Context, req RepairID) (*Repair, error) {
	return &job, a.note("repair %d", req.ID)
}

func (a *able) CancelRepair(_ context.Context, req RepairID) (*Repair, error) {
	return &job, a.note("cancel %d", req.ID)
}

func (a *able) Seal(_ context.Context, req SealRequest) (*SealResult, error) {
	return &SealResult{Range: req.Topic, SealedEnd: 9}, a.note("seal %+v", req)
}

func (a *able) DrainNode(_ context.Context, req DrainRequest) (*DrainResult, error) {
	return &DrainResult{Node: req.Node, State: "draining"}, a.note("drain %+v", req)
}

func (a *able) DrainStatus(_ context.Context, req NodeRequest) (*DrainResult, error) {
	return &DrainResult{Node: req.Node, Done: true}, a.note("drain of %s", req.Node)
}

func (a *able) RemoveNode(_ context.Context, req NodeRequest) (*RemoveResult, error) {
	return &RemoveResult{Node: req.Node, Left: []Reason{{Subject: "lines/2"}}}, a.note("remove %s", req.Node)
}

func (a *able) ReplaceNode(_ context.Context, req ReplaceRequest) (*ReplaceResult, error) {
	return &ReplaceResult{Node: req.Node, With: req.With}, a.note("replace %+v", req)
}

func (a *able) SafeToStop(_ context.Context, req NodeRequest) (*SafeToStop, error) {
	return &SafeToStop{Node: req.Node, Safe: true}, a.note("safe %s", req.Node)
}

func (a *able) BalanceStatus(context.Context, None) (*BalanceStatus, error) {
	return &BalanceStatus{Moves: []BalanceMove{{Range: "t/0"}}}, a.note("balance")
}

func (a *able) PauseBalance(_ context.Context, req PauseRequest) (*BalanceStatus, error) {
	return &BalanceStatus{Pause: Pause{Paused: true, Why: req.Why}}, a.note("pause balance %s", req.Why)
}

func (a *able) ResumeBalance(context.Context, None) (*BalanceStatus, error) {
	return &BalanceStatus{}, a.note("resume balance")
}

func (a *able) HealStatus(context.Context, None) (*HealStatus, error) {
	return &HealStatus{AfterMS: 600000}, a.note("heal")
}

func (a *able) PauseHeal(_ context.Context, req PauseRequest) (*HealStatus, error) {
	return &HealStatus{Pause: Pause{Paused: true, Why: req.Why}}, a.note("pause %s", req.Why)
}

func (a *able) ResumeHeal(context.Context, None) (*HealStatus, error) {
	return &HealStatus{}, a.note("resume")
}

func (a *able) RecoverRange(_ context.Context, req RecoverRequest) (*RecoverPlan, error) {
	return &RecoverPlan{Range: req.Topic, Lost: []LostOffsets{{3, 7, true}}}, a.note("recover %+v", req)
}

func (a *able) Scrub(ctx context.Context, req ScrubRequest, found func(ScrubVerdict) error) error {
	if a.hold != nil {
		defer a.hold(ctx) // even if found has returned an error
	}
	for _, v := range a.verdicts {
		if err := found(v); err != nil {
			return err
		}
	}
	return a.note("scrub %+v", req)
}

func (a *able) LocalScrub(_ context.Context, req ScrubRequest, found func(ScrubVerdict) error) error {
	return errors.Join(a.note("local scrub %+v", req), found(ScrubVerdict{Node: "me", Verdict: ScrubOK}))
}

func TestClient_ReachesEveryRepairCall(t *testing.T) {
	ca, err := tlsid.NewAuthority("c", time.Hour, time.Now())
	must(t, err)
	a, ctx := &able{}, context.Background()
	c := port(t, a, identity(t, ca, tlsid.Subject{Role: tlsid.Node, Name: "a"}),
		identity(t, ca, tlsid.Subject{Role: tlsid.Operator, Name: "ann"}))
	check := func(asked string, got, want any, err error) {
		t.Helper()
		must(t, err)
		if a.asked != asked || !reflect.DeepEqual(got, want) {
			t.Errorf("asked %q, want %q; got %+v, want %+v", a.asked, asked, got, want)
		}
	}
	req := RepairRequest{Topic: "a.b/c d", Range: 2, Destination: "d", Replaces: "x", SealTail: true,
		Sources: []string{"a"}, MaxRate: 50e6, DryRun: true}
	jobs, err := SubmitRepairs.Call(ctx, c, req)
	check(fmt.Sprintf("submit %+v", req), jobs, []Repair{job}, err)
	jobs, err = ListRepairs.Call(ctx, c, RepairsRequest{true})
	check("repairs true", jobs, []Repair{}, err)
	_, err = ListRepairs.Call(ctx, c, RepairsRequest{})
	check("repairs false", nil, nil, err)
	one, err := GetRepair.Call(ctx, c, RepairID{1 << 63})
	check("repair 9223372036854775808", one, &job, err)
	one, err = CancelRepair.Call(ctx, c, RepairID{5})
	check("cancel 5", one, &job, err)
	seal, err := SealRange.Call(ctx, c, SealRequest{RangeRequest{"x y", 1}, 4})
	check("seal {RangeRequest:{Topic:x y Range:1} Epoch:4}", seal, &SealResult{Range: "x y", SealedEnd: 9}, err)
	drain, err := DrainNode.Call(ctx, c, DrainRequest{NodeRequest: NodeRequest{"n/1"}, Cancel: true})
	check("drain {NodeRequest:{Node:n/1} Cancel:true DryRun:false}", drain.State, "draining", err)
	drain, err = GetDrain.Call(ctx, c, NodeRequest{"n"})
	check("drain of n", drain.Done, true, err)
	removed, err := RemoveNode.Call(ctx, c, NodeRequest{"n"})
	check("remove n", removed.Left, []Reason{{Subject: "lines/2"}}, err)
	replaced, err := ReplaceNode.Call(ctx, c, ReplaceRequest{NodeRequest: NodeRequest{"n"}, With: "m"})
	check("replace {NodeRequest:{Node:n} With:m DryRun:false AcceptDataLoss:false}", replaced.With, "m", err)
	safe, err := GetSafeToStop.Call(ctx, c, NodeRequest{"n"})
	check("safe n", safe, &SafeToStop{Node: "n", Safe: true}, err)
	heal, err := GetHeal.Call(ctx, c, None{})
	check("heal", heal.AfterMS, int64(600000), err)
	heal, err = PauseHeal.Call(ctx, c, PauseRequest{"moving racks"})
	check("pause moving racks", heal.Paused, true, err)
	heal, err = ResumeHeal.Call(ctx, c, None{})
	check("resume", heal.Paused, false, err)
	balance, err := GetBalance.Call(ctx, c, None{})
	check("balance", balance.Moves, []BalanceMove{{Range: "t/0"}}, err)
	balance, err = PauseBalance.Call(ctx, c, PauseRequest{"at night"})
	check("pause balance at night", balance.Paused, true, err)
	balance, err = ResumeBalance.Call(ctx, c, None{})
	check("resume balance", balance.Paused, false, err)
	plan, err := RecoverRange.Call(ctx, c,
		RecoverRequest{RangeRequest: RangeRequest{Topic: "t"}, From: "b", AcceptDataLoss: true, ConfigVersion: 3})
	check("recover {RangeRequest:{Topic:t Range:0} From:b Empty:false AcceptDataLoss:true DryRun:false ConfigVersion:3}",
		plan.Lost, []LostOffsets{{3, 7, true}}, err)
	sum, err := ScrubLocal.Call(ctx, c, ScrubRequest{Range: -1},
		func(v ScrubVerdict) error { return a.note("found on %s", v.Node) })
	check("found on me", sum, &ScrubSummary{OK: 1}, err)
}

func TestServer_RejectsInvalidRepairs(t *testing.T) {
	a := &able{}
	c := port(t, a, nil, nil)
	for path, bodies := range map[string][]string{
		"POST /v1/repairs": {`{}`, `{"topic":"t"}`, `{"destination":"d"}`, `{"destination":"d","topic":"t","all":true}`,
			`{"destination":"d","topic":"t","range":-1}`,
			`{"destination":"d","topic":"t","max_rate":-1}`, `{"destination":"d","topic":"t","replaces":"d"}`,
			`{"destination":"d","topic":"t","sources":["d"]}`,
			`{"destination":"d","topic":"t","sources":[""]}`, `[`},
		"GET /v1/repairs/0":           {""},
		"GET /v1/repairs/x":           {""},
		"POST /v1/repairs/-1/cancel":  {""},
		"POST /v1/ranges/t/x/seal":    {`{}`},
		"POST /v1/ranges/t/0/seal":    {`{"epoch":-1}`, ``},
		"POST /v1/nodes/n/replace":    {`{}`},
		"POST /v1/ranges/t/0/recover": {`{"accept_data_loss":true}`, `{"from":"a"}`},
		"POST /v1/scrub": {``, `{"topic":"t","range":-2}`, `{"range":0}`,
			`{"topic":"t","range":0,"max_rate":-1}`},
		"POST /v1/local/scrub":             {`{"range":1}`},
		"POST /v1/ranges/t/99999999/seal2": {``},
	} {
		for _, body := range bodies {
			method, url, _ := strings.Cut(path, " ")
			req, err := http.NewRequest(method, c.base+url, strings.NewReader(body))
			must(t, err)
			resp, err := c.http.Do(req)
			must(t, err)
			said, err := io.ReadAll(resp.Body)
			must(t, errors.Join(err, resp.Body.Close()))
			if resp.StatusCode != 400 && resp.StatusCode != 404 || !strings.Contains(string(said), `"code"`) || a.asked != "" {
				t.Errorf("%s %s: %s %s, asked %q", path, body, resp.Status, said, a.asked)
			}
		}
	}
}

func TestServer_HandlerThatCannotRepair(t *testing.T) {
	c := port(t, &fake{}, nil, nil)
	_, repairs := ListRepairs.Call(context.Background(), c, RepairsRequest{true})
	_, drain := DrainNode.Call(context.Background(), c, DrainRequest{NodeRequest: NodeRequest{"n"}})
	_, scrub := ScrubRanges.Call(context.Background(), c, ScrubRequest{Range: -1}, nil)
	for _, err := range []error{repairs, drain, scrub} {
		var e *Error
		if !errors.As(err, &e) || e.Code != CodeNotFound {
			t.Errorf("%v", err)
		}
	}
}

func TestScrub_CountsAndReports(t *testing.T) {
	all := []ScrubVerdict{
		{Range: "t/0", Node: "a", Base: 0, Bytes: 5, Verdict: ScrubOK},
		{Range: "t/0", Node: "b", Base: 0, Bytes: 5, Verdict: ScrubBad, Reason: "chunk 2"},
		{Range: "t/0", Node: "c", Verdict: ScrubUnknown, Reason: "did not answer"}, {Node: "d", Verdict: "new word"},
	}
	a := &able{verdicts: all}
	c := port(t, a, nil, nil)
	var got []ScrubVerdict
	collect := func(v ScrubVerdict) error { got = append(got, v); return nil }
	sum, err := ScrubRanges.Call(context.Background(), c, ScrubRequest{Topic: "t", Range: -1, MaxRate: 7}, collect)
	must(t, err)
	if !reflect.DeepEqual(got, all) || *sum != (ScrubSummary{1, 1, 2, 10}) ||
		a.asked != "scrub {Topic:t Range:-1 MaxRate:7}" {
		t.Errorf("%+v, %+v, asked %q", got, sum, a.asked)
	}
	// Case: the scrub fails midway. The earlier results are still reported.
	a.err, got = fmt.Errorf("lead: %w", Errorf(CodeUnavailable, "disk").WithHint("wait")), nil
	_, err = ScrubRanges.Call(context.Background(), c, ScrubRequest{Topic: "t", Range: 0}, collect)
	var e *Error
	if !errors.As(err, &e) || *e != (Error{CodeUnavailable, "disk", "wait"}) || len(got) != len(all) {
		t.Errorf("%v after %d verdicts", err, len(got))
	}
	// Case: the client stops early. The handler must notice, or the port would not close.
	learned := make(chan struct{})
	a.err, a.hold = nil, func(ctx context.Context) { <-ctx.Done(); close(learned) }
	enough := errors.New("enough")
	if _, err = ScrubRanges.Call(context.Background(), c, ScrubRequest{Topic: "t", Range: 0},
		func(ScrubVerdict) error { return enough }); !errors.Is(err, enough) {
		t.Errorf("%v", err)
	}
	<-learned
	// Case: a very long reason.
	a.hold, a.verdicts, got = nil, []ScrubVerdict{{Verdict: ScrubBad, Reason: strings.Repeat("<", 1<<20)}}, nil
	sum, err = ScrubRanges.Call(context.Background(), c, ScrubRequest{Topic: "t", Range: 0}, collect)
	must(t, err)
	if sum.Bad != 1 || len(got) != 1 || len(got[0].Reason) != maxReason {
		t.Errorf("%+v", sum)
	}
}

func TestScrub_InvalidResponses(t *testing.T) {
	for name, row := range map[string]struct {
		answer string
		want   Code
	}{
		"cut off":           {`{"verdict":{"verdict":"ok"}}` + "\n", CodeUnreachable},
		"nothing":           {"", CodeUnreachable},
		"progress alone":    {"{}\n{}\n", CodeUnreachable},
		"a line of 1 MiB":   {strings.Repeat("x", 1<<20), CodeUnreachable},
		"another language":  {"<html>\n", CodeInternal},
		"an error with end": {`{"error":{"code":"fenced","message":"m"}}` + "\n" + `{"summary":{}}`, CodeFenced},
	} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_,
				_ = io.WriteString(w, row.answer)
		}))
		c := NewClient(srv.Listener.Addr().String(), nil)
		_, err := ScrubRanges.Call(context.Background(), c, ScrubRequest{Range: -1}, func(ScrubVerdict) error { return nil })
		var e *Error
		if !errors.As(err, &e) || e.Code != row.want {
			t.Errorf("%s: %v, want %s", name, err, row.want)
		}
		c.Close()
		srv.Close()
	}
}

// TestJSON_NamesOfRepairStay pins the names that people's scripts read.
func TestJSON_NamesOfRepairStay(t *testing.T) {
	for _, row := range []struct {
		value any
		names string
	}{
		{Repair{}, "range destination sources sealed_end records_sealed segments bytes floor log_end gap voter outcome " +
			"cause " +
			"id step bytes_done bytes_total bytes_per_second eta_ms last_error waiting created_at updated_at dropped_sources"},
		{SealResult{}, "range leader epoch sealed_end records_sealed segments"},
		{DrainResult{}, "node state leases_left replicas_left repairs stuck done"},
		{SafeToStop{}, "node safe reasons unknown"},
		{HealStatus{}, "paused after_ms running limit gone stuck repairs"},
		{BalanceStatus{}, "paused nodes moves repairs"},
		{BalanceNode{}, "node bytes replicas first"},
		{BalanceMove{}, "range from to bytes target"},
		{ScrubVerdict{}, "range node replica_id base end bytes verdict"},
		{ScrubSummary{}, "ok bad unknown bytes"},
		{RecoverPlan{}, "range from replica_id config_version floor log_start keep_end lost voters warnings applied"},
	} {
		data, err := json.Marshal(row.value)
		must(t, err)
		var got map[string]any
		must(t, json.Unmarshal(data, &got))
		for name := range strings.FieldsSeq(row.names) {
			if _, ok := got[name]; !ok {
				t.Errorf("%T has no %q: %s", row.value, name, data)
			}
		}
		if _, ok := row.value.(Repair); ok && strings.Contains(string(data), "null") {
			t.Errorf("a list is null: %s", data)
		}
	}
}

func FuzzRepairServer(f *testing.F) {
	f.Add("POST", "/v1/repairs", `{"topic":"t","destination":"d"}`)
	f.Add("POST", "/v1/scrub", `{"range":-1}`)
	f.Add("POST", "/v1/ranges/t/0/recover", `{"from":"a","dry_run":true}`)
	f.Add("DELETE", "/v1/nodes/n", "")
	f.Fuzz(func(t *testing.T, method, path, body string) {
		req, err := http.NewRequest(method, "http://h/", strings.NewReader(body))
		if err != nil {
			return
		}
		if req.URL, err = req.URL.Parse("/" + strings.TrimLeft(path, "/")); err != nil {
			return
		}
		rec := httptest.NewRecorder()
		serve(&able{verdicts: []ScrubVerdict{{Verdict: ScrubOK}}}).ServeHTTP(rec, req)
		if rec.Code == http.StatusOK && rec.Body.Len() == 0 {
			t.Fatalf("%s %s: success without an answer", method, path)
		}
	})
}
