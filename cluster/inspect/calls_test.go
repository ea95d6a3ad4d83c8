package inspect

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestCall_OnlyAClosedPortCountsAsRefused(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"code":"unavailable","message":"connection refused"}`, http.StatusServiceUnavailable)
	}))
	for _, closed := range []bool{false, true} {
		if closed {
			server.Close()
		}
		client := adminapi.NewClient(server.Listener.Addr().String(), nil)
		_, err := callNotingRefusal(t.Context(), client, adminapi.GetLocal, adminapi.LocalRequest{})
		if codeOf(err) == "" || errors.Is(err, syscall.ECONNREFUSED) != closed {
			t.Errorf("closed %v: got %#v", closed, err)
		}
	}
}
