package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A node that has just started accepts connections but is not ready, so vtopctl tries the next endpoint.
func TestClient_PassesOverNodesThatAreNotReady(t *testing.T) {
	node := func(ready bool) (addr string, asked *[]string) {
		asked = new([]string)
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			*asked = append(*asked, r.URL.Path)
			if ready {
				fmt.Fprint(w, "[]")
				return
			}
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintf(w, `{"error":{"code":%q,"message":"catching up"}}`, adminapi.CodeNotReady)
		}))
		t.Cleanup(srv.Close)
		return strings.TrimPrefix(srv.URL, "http://"), asked
	}
	late, _ := node(false)
	ready, asked := node(true)
	unasked, never := node(true)
	c, err := (&options{endpoint: strings.Join([]string{late, ready, unasked}, ",")}).client(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, err = adminapi.ListNodes.Call(t.Context(), c, adminapi.None{})
	if err != nil || len(*asked) != 2 || len(*never) != 0 {
		t.Errorf("%v; the ready node was asked %v, the one behind it %v", err, *asked, *never)
	}
}

func TestEndpoints_PortIsTheDefaultIfThereIsNone(t *testing.T) {
	for given, want := range map[string][]string{
		"127.0.0.1":               {"127.0.0.1:9642"},
		"n1,n2:1, n3 ,,n1:9642":   {"n1:9642", "n2:1", "n3:9642"},
		"::1":                     {"[::1]:9642"},
		"[fd00::1]":               {"[fd00::1]:9642"},
		"[fd00::1]:17,fe80::1%lo": {"[fd00::1]:17", "[fe80::1%lo]:9642"},
	} {
		if got, err := (&options{endpoint: given}).endpoints(); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %q %v, want %q", given, got, err, want)
		}
	}
	if _, err := (&options{endpoint: " ,"}).endpoints(); exitCode(err) != exitUsage {
		t.Errorf("no endpoint: %v", err)
	}
}

// endpointOf starts a server and returns its address.
func endpointOf(t *testing.T, handler http.HandlerFunc) string {
	srv := httptest.NewServer(handler)
	t.Cleanup(srv.Close)
	return srv.Listener.Addr().String()
}

func TestClient_PrefersANodeThatIsNotReadyToOneThatIsDown(t *testing.T) {
	down := endpointOf(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	late := endpointOf(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(adminapi.Errorf(adminapi.CodeNotReady, "catching up"))
	})
	c, err := (&options{endpoint: down + "," + late}).client(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err = adminapi.ListNodes.Call(t.Context(), c, adminapi.None{}); !fleet.HasCode(err, adminapi.CodeNotReady) {
		t.Errorf("got %v, want the response of the node that is not ready", err)
	}
}

func TestAsk_SendsNoLongCallToANodeThatHangs(t *testing.T) {
	hung := endpointOf(t, func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/nodes") {
			t.Error("the call went to the node that hangs")
			return
		}
		<-r.Context().Done()
	})
	ready := endpointOf(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[]") })
	o := &options{endpoint: hung + "," + ready}
	if _, err := ask(t.Context(), o, fleet.AskLong, adminapi.ListNodes, adminapi.None{}); err != nil {
		t.Error(err)
	}
}
