package adminapi

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
)

func TestGuard_ServesOnlyProbesAndMetricsUnderAnyHostName(t *testing.T) {
	s := NewServer(Guard{}, audit.New(hclog.NewNullLogger()))
	for _, page := range []Page{HealthPage, ReadyPage, MetricsPage, ProfilesPage} {
		page.Handle(s, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	}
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
