package display

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestDryReset_RefusesADateThatNoRangeHasReached(t *testing.T) {
	for _, c := range []struct {
		offset     int64
		ends, want string
	}{
		{50, `[{"after":50},{"after":7}]`, ""},
		{20260214, `[{"after":50}]`, "a date"},
		{20260214, `[{"after":20260214}]`, ""},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, c.ends)
		}))
		defer node.Close()
		_, err := DryReset(t.Context(), fleet.New([]string{node.Listener.Addr().String()}, nil),
			adminapi.ResetRequest{To: adminapi.ToOffset, Offset: c.offset}, fmt.Sprint(c.offset))
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("offset %d with %s: got %v, want %q", c.offset, c.ends, err, c.want)
		}
	}
}

func TestDryReset_KeepsTheHintOfTheNode(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"code":"`+string(adminapi.CodeConflict)+`","message":"busy","hint":"stop its members"}`)
	}))
	defer node.Close()
	_, err := DryReset(t.Context(), fleet.New([]string{node.Listener.Addr().String()}, nil),
		adminapi.ResetRequest{To: adminapi.ToOffset, Offset: 20260214}, "20260214")
	if e, ok := errors.AsType[*adminapi.Error](err); !ok || e.Hint != "stop its members" {
		t.Errorf("got %#v", e)
	}
}
