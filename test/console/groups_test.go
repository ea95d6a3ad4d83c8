//go:build cluster

package console

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

func resetGroup(b *browser, c *harness.Cluster) {
	ctl(b.t, c, "", "topic", "consume", "orders", "--group", "billing")
	b.open("/groups")
	b.click("billing")
	b.see("Lag 0 ")
	b.click("Reset offsets")
	b.fill("to", "20260214")
	b.click("Show a dry run")
	b.see("looks like a time or a date")
	b.fill("to", "earliest")
	b.click("Show a dry run")
	b.inspect("reset", "reads 3,005 offsets again", "vtopctl group offsets reset billing orders --to earliest")
	if got := ctl(b.t, c, "", "group", "describe", "billing"); !strings.Contains(got, "total lag 0\n") {
		b.t.Fatalf("the dry run moved the offsets:\n%s", got)
	}
	b.apply()
	b.see("Lag 3,005 ")
	b.dryRun("reset?group=billing&topic=orders", "to", "99999")
	b.see("99999 is beyond the end", "nothing was changed")
	b.dryRun("reset?group=billing&topic=orders", "to", "latest")
	b.see("would skip 3,005 offsets")
	b.open("/group?group=billing")
	ctl(b.t, c, "", "topic", "trim", "orders/0", "--before", "10", "--yes")
	b.inspect("group", "Deleted before the group read them", "orders/0 0–9 trim")
}

// stuckRebalance has a member that joins, and then never sends the assignments.
func stuckRebalance(b *browser, c *harness.Cluster) {
	client, join := connect(b.t, c, kgo.ClientID("frozen")), kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "mail", "consumer", 3e5, 3e5
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	for range 2 { // the first response has only the member's id
		resp, err := join.RequestWith(b.t.Context(), client)
		must(b.t, err)
		join.MemberID = resp.MemberID
	}
	b.open("/groups")
	b.inspect("groups-stuck", "Rebalancing for")
	b.click("mail")
	b.inspect("group-stuck", "It has been rebalancing for", "It waits for member "+join.MemberID+" (client frozen")
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group, leave.Members = join.Group, []kmsg.LeaveGroupRequestMember{{MemberID: join.MemberID}}
	_, err := leave.RequestWith(b.t.Context(), client)
	must(b.t, err)
	b.until("!" + visibleText + `.includes("rebalancing")`)
}

func deleteGroup(b *browser, c *harness.Cluster) {
	member := connect(b.t, c, kgo.ClientID("nightly"), kgo.ConsumerGroup("report"), kgo.ConsumeTopics("orders"))
	must(b.t, member.CommitRecords(b.t.Context(), member.PollRecords(b.t.Context(), 1).Records()...))
	b.refuses("delete-group?group=report", "group report has 1 member stop its consumers first: nightly on")
	member.Close()
	b.open("/group?group=report")
	b.click("Delete the group")
	b.inspect("delete-group", "its offsets in 1 range.", "cannot be undone", "vtopctl group delete report")
	ctl(b.t, c, "", "group", "describe", "report")
	b.fill("confirm", "report")
	b.apply()
	b.see("billing")
	b.refuses("delete-group?group=report", "not found")
}
