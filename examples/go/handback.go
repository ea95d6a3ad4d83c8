package main

import (
	"context"
	"log"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// handBackTag is vtop's addition to Kafka's request ShareAcknowledge.
	handBackTag = 0x7674
	// handBackTime limits each step of handBack, whose requests may have to follow a fetch that waits for orders.
	handBackTime = 10 * time.Second
)

// handBack informs the nodes that the worker stops for a reason of its own. Call it before Close. Otherwise each order
// that the client has fetched would use up an attempt, and a few restarts would turn valid orders into dead letters.
func handBack(ctx context.Context, client *kgo.Client) {
	ctx = context.WithoutCancel(ctx)
	flushing, cancel := context.WithTimeout(ctx, handBackTime)
	defer cancel()
	if err := client.FlushAcks(flushing); err != nil { // first, so that the attempts of the failed orders count
		log.Print("some orders will come again: ", err)
	}
	ctx, cancel = context.WithTimeout(ctx, handBackTime)
	defer cancel()
	var asking sync.WaitGroup
	for _, node := range client.DiscoveredBrokers() {
		asking.Go(func() {
			req := kmsg.NewPtrShareAcknowledgeRequest()
			req.GroupID, req.MemberID = new(shippingGroup), new("any") // it applies to the connection
			req.UnknownTags.Set(handBackTag, nil)
			resp, err := req.RequestWith(ctx, node)
			if err == nil {
				err = kerr.ErrorForCode(resp.ErrorCode)
			}
			if err != nil {
				log.Print("some orders may use up an attempt: ", err)
			}
		})
	}
	asking.Wait()
}
