package compare

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// An order begins with its number and the time of its sending. Both have a fixed width, so a consumer need not parse
// JSON: the clients share the CPUs with the servers.
const (
	orderHead        = `{"id":"0000000000","sent":"0000000000000",`
	numberAt, sentAt = len(`{"id":"`), len(`{"id":"0000000000","sent":"`)
	numberEnd        = numberAt + 10
	sentEnd          = sentAt + 13

	// minOrderBytes is less than the size of every order.
	minOrderBytes = 350
)

// orderPool has orders without a number and a time. It is so large that a batch rarely has the same order twice.
var orderPool = sync.OnceValue(func() []kgo.Record {
	random, pool := rand.New(rand.NewPCG(1, 2)), make([]kgo.Record, 1<<14)
	for i := range pool {
		customer := fmt.Sprintf("customer-%07d", random.IntN(1e7))
		pool[i] = kgo.Record{Key: []byte(customer), Value: randomOrder(random, customer)}
	}
	return pool
})

// randomOrder returns 500 bytes of JSON on average.
func randomOrder(random *rand.Rand, customer string) []byte {
	oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
	order := fmt.Appendf([]byte(orderHead), `"type":"order.%s","trace":"%016x%016x","customer":%q,"channel":%q,`,
		oneOf("created", "paid", "packed", "shipped", "delivered", "returned"), random.Uint64(), random.Uint64(), customer,
		oneOf("web", "ios", "android", "partner"))
	order = fmt.Appendf(order, `"address":{"street":"%d %s %s","city":%q,"zip":"%05d"},"currency":%q,"items":[`,
		1+random.IntN(400), oneOf("Station", "Mill", "Church", "Harbour", "Victoria", "Orchard", "Market"),
		oneOf("Road", "Street", "Lane", "Avenue"), oneOf("Lisbon", "Toronto", "Hamburg", "Osaka", "Denver", "Leeds"),
		random.IntN(1e5), oneOf("EUR", "USD", "GBP", "JPY"))
	for range 2 + random.IntN(3) {
		order = fmt.Appendf(order, `{"sku":"SKU-%06d","name":"%s %s","quantity":%d,"price":%.2f},`, random.IntN(1e6),
			oneOf("blue", "steel", "compact", "wireless", "organic", "classic"),
			oneOf("kettle", "lamp", "backpack", "keyboard", "blanket", "charger"), 1+random.IntN(5), 200*random.Float64())
	}
	return fmt.Appendf(order[:len(order)-1], `],"payment":%q}`, oneOf("card", "invoice", "wallet"))
}

// newOrder returns the record with a number.
func newOrder(number int64, sent time.Duration) *kgo.Record {
	pool := orderPool()
	model := &pool[number%int64(len(pool))]
	value := append([]byte(nil), model.Value...)
	putDigits(value[numberAt:numberEnd], number)
	putDigits(value[sentAt:sentEnd], sent.Microseconds())
	return &kgo.Record{Key: model.Key, Value: value}
}

func putDigits(field []byte, n int64) {
	for i := len(field) - 1; n > 0; i, n = i-1, n/10 {
		field[i] = '0' + byte(n%10)
	}
}

// readOrder returns the arguments of newOrder. The number is -1 if the value is no order.
func readOrder(value []byte) (number int64, sent time.Duration) {
	if len(value) < minOrderBytes {
		return -1, 0
	}
	number, badNumber := strconv.ParseInt(string(value[numberAt:numberEnd]), 10, 64)
	micros, badTime := strconv.ParseInt(string(value[sentAt:sentEnd]), 10, 64)
	if badNumber != nil || badTime != nil {
		return -1, 0
	}
	return number, time.Duration(micros) * time.Microsecond
}
