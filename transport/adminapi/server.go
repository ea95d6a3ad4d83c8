package adminapi

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// Hooks are the parts of the admin port that are not this API. A nil hook answers 404.
type Hooks struct {
	// Healthz answers 200 while the process works, Readyz while it serves; Metrics is Prometheus' format.
	Healthz, Readyz, Metrics http.Handler
	// Page answers all other paths.
	Page http.Handler
}

// NewServer returns the admin port's handler. Register calls with Route.Handle. The handler does not authenticate
// clients: serve it with Listen.
func NewServer(hooks Hooks) *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, Errorf(CodeNotFound, "no such call: %s %s", r.Method, r.URL.Path).
			WithHint("check that vtopctl and vtopd have the same version"))
	})
	for path, hook := range map[string]http.Handler{"/healthz": hooks.Healthz, "/readyz": hooks.Readyz,
		"/metrics": hooks.Metrics, "/": hooks.Page} {
		if hook != nil {
			mux.Handle(path, hook)
		}
	}
	return mux
}

func writeError(w http.ResponseWriter, err error) {
	e := asError(err)
	status, ok := statusOf[e.Code]
	if !ok {
		status = http.StatusInternalServerError
	}
	writeJSON(w, status, e)
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		status, body = http.StatusInternalServerError, fmt.Appendf(nil, `{"code":"internal","message":%q}`, err.Error())
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // fails only if the client has disconnected
}
