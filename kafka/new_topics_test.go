package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A node calls a topic unknown only after the Raft leader has answered. Otherwise the client gets an error to retry.
func TestNewTopics_UnknownOnlyAfterRefresh(t *testing.T) {
	for _, api := range []struct {
		req    kmsg.Request
		code   func(kmsg.Response) int16
		unsure *kerr.Error
	}{
		{&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("new")}}},
			func(r kmsg.Response) int16 { return r.(*kmsg.MetadataResponse).Topics[0].ErrorCode }, kerr.LeaderNotAvailable},
		{&kmsg.DescribeTopicPartitionsRequest{Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "new"}}},
			func(r kmsg.Response) int16 { return r.(*kmsg.DescribeTopicPartitionsResponse).Topics[0].ErrorCode },
			kerr.LeaderNotAvailable},
		{&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "new"}}},
			func(r kmsg.Response) int16 { return r.(*kmsg.DescribeConfigsResponse).Resources[0].ErrorCode },
			kerr.NotController},
		{&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"new"}},
			func(r kmsg.Response) int16 { return r.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode }, kerr.NotController},
	} {
		t.Run(kmsg.NameForKey(api.req.Key()), func(t *testing.T) {
			ask := func(prepare func(*fakeCluster)) int16 {
				c := newFakeCluster(t, 1, patientServer)
				prepare(c)
				return api.code(dial(t, c.nodes[0]).ask(t, api.req))
			}
			wantCode(t, "a new topic", ask(func(c *fakeCluster) { c.committed = func() { c.topic("new", 1) } }), nil)
			wantCode(t, "a missing topic", ask(func(*fakeCluster) {}), kerr.UnknownTopicOrPartition)
			if code := ask(func(c *fakeCluster) { c.noQuorum = true }); code != api.unsure.Code {
				t.Errorf("without a Raft leader, got code %d, want %s", code, api.unsure.Message)
			}
		})
	}
}
