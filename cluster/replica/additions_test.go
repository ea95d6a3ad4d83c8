package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// While one command is in progress, more requests arrive. They share the next one, and each gets its own result.
func TestAddRanges_WaitingRequestsShareACommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sizes []int
		propose := func(_ context.Context, cmd fsm.Command) (out fsm.Outcome, _ error) {
			time.Sleep(time.Second)
			items := cmd.(*fsm.AddRanges).Items
			sizes, out.Items = append(sizes, len(items)), make([]fsm.Item, len(items))
			for i, item := range items {
				if item.Producer.Epoch == 1 {
					out.Items[i].Refusal = &fsm.Refusal{Code: fsm.CodeProducerFenced, Message: item.ID}
				}
			}
			return out, nil
		}
		e := &Engine{env: &env{cfg: Config{Propose: propose, Now: time.Now}, ctx: t.Context()}}
		e.adder = newAdder(e.env)
		go e.adder.run()
		add := func(ctx context.Context, id string, epoch int16) error {
			return e.AddRanges(ctx, fsm.RangeAddition{ID: id, Producer: fsm.Producer{ID: 1, Epoch: epoch},
				Ranges: []vtop.Range{{Topic: vtop.TopicID{1}}}})
		}
		for i := range maxAdditions + 3 {
			go func() {
				id, fenced := fmt.Sprint("id-", i), i%2 == 1
				err := add(t.Context(), id, int16(i%2))
				if refusal, refused := errors.AsType[*fsm.Refusal](err); refused != fenced || refused && refusal.Message != id {
					t.Errorf("%s: got %v", id, err)
				}
			}()
			synctest.Wait()
		}
		if _, refused := errors.AsType[*fsm.Refusal](add(t.Context(), "", 0)); !refused {
			t.Error("an empty id was not refused")
		}
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := add(impatient, "late", 0); !errors.Is(err, vtop.ErrTimeout) {
			t.Errorf("after its deadline: got %v, want a timeout", err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if want := []int{1, maxAdditions, 2}; !slices.Equal(sizes, want) {
			t.Errorf("commands with %v items, want %v", sizes, want)
		}
	})
}
