//go:build cluster

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/internal/queue"
)

const shareGroupsTool = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"

func toolShareGroups(k *kafkaTools) error {
	if err := k.filled(1, 100); err != nil {
		return err
	}
	queue.Configure(k.t, k.kgo, "share.auto.offset.reset=earliest")
	tool := func(pattern string, args ...string) error {
		return k.want([]string{pattern}, shareGroupsTool, append([]string{"--group", queue.Group}, args...)...)
	}
	at := func(start, lag int) error {
		return eventually(stepTimeout, "the offsets", func() error {
			return tool(fmt.Sprintf(`^%s\s+%s\s+0\s+%d\s+%d\s*$`, queue.Group, k.topic, start, lag), "--describe")
		})
	}
	reset := func(to int, args ...string) error {
		return tool(fmt.Sprintf(`%s\s+0\s+%d\s*$`, k.topic, to), append(args, "--reset-offsets", "--topic", k.topic)...)
	}
	member, err := k.holdFrom(60)
	if err != nil {
		return err
	}
	err = errors.Join(k.want([]string{`^` + queue.Group + `\s+Stable`}, shareGroupsTool, "--list", "--state"), at(60, 40),
		tool(`watched\s+1\s+`+k.topic+`:0`, "--describe", "--members"), tool(`Stable\s+1\s*$`, "--describe", "--state"))
	member.Close()
	return errors.Join(err, reset(0, "--to-earliest", "--dry-run"), at(60, 40),
		reset(100, "--to-latest", "--execute"), at(100, 0),
		reset(0, "--to-datetime", "2020-01-01T00:00:00.000", "--execute"), at(0, 100),
		tool(k.topic+`\s+Successful`, "--delete-offsets", "--topic", k.topic),
		tool(`has no offset information`, "--describe"),
		tool(`Deletion of requested share groups .* was successful`, "--delete"), k.wantNoGroup(queue.Group))
}

// holdFrom returns a member that has accepted the records below an offset, and holds the others.
func (k *kafkaTools) holdFrom(offset int64) (*kgo.Client, error) {
	cl, err := k.open(kgo.ConsumeTopics(k.topic), kgo.ShareGroup(queue.Group), kgo.ClientID("watched"))
	if err != nil {
		return nil, err
	}
	k.t.Cleanup(cl.Close)
	ctx, cancel := context.WithTimeout(k.t.Context(), stepTimeout)
	defer cancel()
	for last := int64(0); last < offset && ctx.Err() == nil; {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if last = r.Offset; last < offset {
				r.Ack(kgo.AckAccept)
			}
		})
	}
	return cl, errors.Join(ctx.Err(), cl.FlushAcks(ctx))
}

func (k *kafkaTools) wantNoGroup(id string) error {
	return eventually(stepTimeout, "the group is gone", func() error {
		listed, err := k.admin.ListGroups(k.t.Context())
		if err == nil && slices.Contains(listed.Groups(), id) {
			err = errors.New("it is listed")
		}
		return err
	})
}
