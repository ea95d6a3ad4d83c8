package display

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestRefuseTimeAsOffset_KeepsTheHintOfTheNode(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"code":"`+string(adminapi.CodeConflict)+`","message":"busy","hint":"stop its members"}`)
	}))
	defer node.Close()
	err := RefuseTimeAsOffset(t.Context(), fleet.New([]string{node.Listener.Addr().String()}, nil),
		adminapi.ResetRequest{To: adminapi.ToOffset, Offset: 20260214}, "20260214")
	e, ok := errors.AsType[*adminapi.Error](err)
	if !ok || e.Code != adminapi.CodeInvalid || e.Hint != "stop its members" || !strings.Contains(err.Error(), "a date") {
		t.Errorf("got %#v", e)
	}
}
