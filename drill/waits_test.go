package drill

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/drill/internal/app"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// never is the time of an event that did not happen.
const never = -1

func atMS(ms int) time.Time {
	if ms == never {
		return time.Time{}
	}
	return time.Unix(1000, 0).Add(time.Duration(ms) * time.Millisecond)
}

func record(r int32, sent, answered, delivered int) app.Record {
	return app.Record{Range: r, Sent: atMS(sent), Answered: atMS(answered), Delivered: atMS(delivered)}
}

func TestWaits_OfOneRecord(t *testing.T) {
	failed := record(0, 100, 2100, never)
	failed.Failed = true
	for name, c := range map[string]struct {
		record app.Record
		want   Waits
	}{
		"redirected":             {record(0, 100, 3600, 4100), Waits{1, 1, 3500, 4000, false, false}},
		"cured by the node":      {record(0, 100, 5200, 5300), Waits{1, 1, 5100, 5200, true, true}},
		"only the consumer":      {record(0, 100, 3600, 5300), Waits{1, 1, 3500, 5200, false, true}},
		"in flight at the end":   {record(0, 4990, 5010, 5020), Waits{1, 1, 20, 30, false, false}},
		"never delivered":        {record(0, 100, 200, never), Waits{1, 1, 100, -1, false, true}},
		"failed":                 {failed, Waits{1, 1, 2000, -1, false, false}},
		"sent to another range":  {record(1, 100, 200, 300), Waits{1, 0, -1, -1, false, false}},
		"sent after the fault":   {record(0, 6000, 9000, 9000), Waits{1, 1, 3000, 3000, false, false}},
		"never answered, either": {record(0, 100, never, never), Waits{1, 1, -1, -1, true, true}},
	} {
		if got := waitsOf([]app.Record{c.record}, []int32{0}, atMS(0), 5*time.Second); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// sampleDefaultClient has one fault, and then two simultaneous ones that leave no range on another node.
func sampleDefaultClient() *DefaultClient {
	round := func(holders []string, faults ...Fault) []silence {
		var leases []adminapi.Lease
		for r, holder := range holders {
			leases = append(leases, adminapi.Lease{Range: int32(r), Holder: holder})
		}
		var hit []target
		for _, f := range faults {
			hit = append(hit, target{node: adminapi.Node{Name: f.Node}, leases: leases})
		}
		return silencesOf(atMS(0), hit, faults)
	}
	silences := slices.Concat(round([]string{"n1", "n2", "n3"}, Fault{N: 1, Node: "n1", AtMS: 1000}),
		round([]string{"n2", "n2", "n3"}, Fault{N: 2, Node: "n2", AtMS: 10_000}, Fault{N: 3, Node: "n3", AtMS: 10_010}))
	c := defaultClientOf([]app.Record{
		record(1, 0, 900, 900), // before the first fault
		record(0, 1100, 4600, 5100), record(1, 1200, 1220, 1230), record(2, 1300, 1500, 1510), record(0, 3000, 4600, 5100),
		record(0, 10_100, 15_200, 15_300), record(2, 10_200, 15_400, never),
	}, silences, 5*time.Second)
	c.Errors = map[string]int{"consumer: broken <&>": 2}
	return c
}

func TestWaits_AreInEveryFormOfTheReport(t *testing.T) {
	r := sample()
	r.DefaultClient = sampleDefaultClient()
	var text bytes.Buffer
	r.Draw(&text)
	_, section, _ := strings.Cut(text.String(), "\ndefault client")
	section, _, _ = strings.Cut(section, "\nCHECK")
	golden(t, "default_client.txt", []byte("default client"+section))
	data, err := json.MarshalIndent(r.DefaultClient, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "default_client.json", append(data, '\n'))
	page := render(t, r)
	for _, want := range []string{"<td>2 on n2</td><td>5.1s *</td>", "only after the node was back",
		"fault 2, 3: no surviving node", "broken &lt;&amp;&gt; (2 times)"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if !r.Held() {
		t.Errorf("the default client has changed the verdict: %s", r.Verdict())
	}
}
