package queues

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

func TestTable_IsBoundedAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Refusals
		state, reason := fsm.NewState(), errors.New("full")
		for i := range 3 * maxGroups * maxClients {
			table.Note(fmt.Sprint(i/(2*maxClients)), Waits, RefusedClient{ID: fmt.Sprint(i, strings.Repeat("x", 30_000))},
				reason)
		}
		got := table.Recent(state)
		if len(got) != maxGroups || len(got[0].Clients) != maxClients || len(got[0].Clients[0].ID) != maxText {
			t.Fatalf("%d groups, and the first has %d clients", len(got), len(got[0].Clients))
		}
		time.Sleep(refusalMemory + time.Second)
		table.Note("late", Waits, RefusedClient{ID: "a"}, reason)
		table.Note("deleted", NotShareGroup, RefusedClient{ID: "b"}, reason)
		table.Note("deleted", NotConsumerGroup, RefusedClient{ID: "c"}, reason)
		if got := table.Recent(state); len(got) != 1 || got[0].ID != "late" {
			t.Fatalf("got %v, want only the late group", got)
		}
	})
}
