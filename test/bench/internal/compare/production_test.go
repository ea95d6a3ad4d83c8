package compare

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestNewOrder_IsJSONOfAbout500Bytes(t *testing.T) {
	bytes := 0
	for i := range int64(len(orderPool())) {
		value := newOrder(i, time.Hour).Value
		if number, sent := readOrder(value); !json.Valid(value) || number != i || sent != time.Hour {
			t.Fatalf("order %d has the number %d and the time %s, or is no JSON: %s", i, number, sent, value)
		}
		bytes += len(value)
	}
	if mean := bytes / len(orderPool()); mean < 480 || mean > 520 {
		t.Errorf("an order has %d bytes on average, want about 500", mean)
	}
}

func TestTally_FindsMissedAndRepeatedOrders(t *testing.T) {
	for want, numbers := range map[string][]int64{
		"<nil>":                       {2, 0, 1},
		"got 2 of 3 orders within 0s": {0, 2},
		"got order 0 again, at offset 0 of range 0":         {0, 1, 0, 2},
		"offset 0 of range 0 is not an order that was sent": {0, 1, 3},
	} {
		got := tally{seen: make([]bool, 3)}
		for _, number := range numbers {
			got.add([]*kgo.Record{{}, newOrder(number, 0)}, time.Second)
		}
		if _, err := got.await(3, 0); fmt.Sprint(err) != want {
			t.Errorf("the orders %v end with %v, want %s", numbers, err, want)
		}
	}
}
