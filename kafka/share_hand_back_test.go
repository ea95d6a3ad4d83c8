package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

func TestShareSession_HandsItsRecordsBack(t *testing.T) {
	for name, end := range map[string]func(*worker){
		"with its connection": func(w *worker) { w.Close() },
		"with a last request": func(w *worker) { w.epoch = queues.Closes; w.c.want(w.ack(0, 0, share.Release), "") },
	} {
		t.Run(name, func(t *testing.T) {
			c := newQueueCluster(t, 1, nil)
			c.write(0, 2, 1, nil)
			for i := range 10 {
				w := c.worker(fmt.Sprint("broken", i))
				c.want(w.await(), "0:0-1#1")
				req := &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: new("q"), MemberID: new("any")}
				req.UnknownTags.Set(share.HandBackTag, nil)
				c.want(codeText(w.ask(t, req).(*kmsg.ShareAcknowledgeResponse).ErrorCode), "")
				end(w)
				eventually(t, "the session ends", func() bool { return c.nodes[0].shares.Sessions() == 0 })
			}
		})
	}
}
