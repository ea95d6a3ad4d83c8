//go:build cluster

package kafkadiff

import "slices"

// intendedForShares are the rows of intendedDifferences about share groups.
var intendedForShares = []intended{
	{rank: risky,
		when:  "A share consumer acknowledges a record as a gap",
		kafka: "finishes the record", vtop: "delivers the record again, because only offsets with a record are locked"},
	{rank: safer,
		when:  "The server closes the connection of a share consumer, or a response is not sent completely",
		kafka: "counts the delivery", vtop: "does not count it"},
	{rank: safer,
		when:  "A share group has unfinished records far below its newest ones",
		kafka: "delivers no more once they are `share.partition.max.record.locks` offsets apart",
		vtop:  "counts only the unfinished records"},
	{rank: safer,
		when:  "A record of a share group has only its last delivery left",
		kafka: "a member can hold it together with other records, any of which may crash that member",
		vtop:  "a member gets it alone, unless a member has released it and finished the records next to it"},
	{rank: safer,
		when:  "A record's last delivery in a share group ends without an acknowledgement, although the one before had one",
		kafka: "gives it up", vtop: "repeats that delivery once"},
	{rank: needsChange,
		when:  "A share group names a topic for dead letters that does not exist or does not accept them",
		kafka: "accepts the setting", vtop: "INVALID_CONFIG, with the remedy"},
	{rank: safer,
		when:  "A share group is full",
		kafka: "GROUP_MAX_SIZE_REACHED, which ends a Java member", vtop: "COORDINATOR_LOAD_IN_PROGRESS, which it retries"},
	{rank: needsChange,
		when:  "AlterShareGroupOffsets has an offset above the end of the partition, or below -1",
		kafka: "stores it", vtop: "OFFSET_OUT_OF_RANGE or INVALID_REQUEST"},
	{rank: safer,
		when:  "A new share group first fetches some partitions much later than others",
		kafka: "begins in each partition at the end that it has at that later time",
		vtop:  "begins in all partitions at the ends that they had at the group's first fetch"},
	{rank: safer,
		when:  "A share group that has begun subscribes to another topic",
		kafka: "fixes its start in that topic at the first fetch from it",
		vtop:  "fixes its start at the heartbeat that subscribes"},
	{rank: safer,
		when:  "A topic is created while a share group subscribes to its name",
		kafka: "the group begins where `share.auto.offset.reset` says, at its first fetch", vtop: "it begins at 0"},
	{rank: safer,
		when:  "The last session of a new share group ends before anything is acknowledged",
		kafka: "begins at `latest` again, and skips what was written meanwhile", vtop: "keeps its start"},
	{rank: safer,
		when:  "A share group with `read_committed` begins at `latest` during an open transaction",
		kafka: "skips the records that the transaction has written so far",
		vtop:  "begins at the first record of the transaction"},
	{rank: detail,
		when:  "`share.auto.offset.reset=by_duration` finds no record",
		kafka: "OFFSET_NOT_AVAILABLE until one is written", vtop: "begins at the end"},
	{rank: detail,
		when:  "A share consumer acknowledges a record of an unknown topic",
		kafka: "UNKNOWN_SERVER_ERROR", vtop: "UNKNOWN_TOPIC_ID for that partition",
		matches: func(d *difference) bool {
			a, _ := d.step.action.(acknowledge)
			return a.Flaw == "unknown topic" && d.codes("UNKNOWN_SERVER_ERROR", "NONE") &&
				(d.vtopAnswer["Range.ErrorCode"] == "UNKNOWN_TOPIC_ID" || d.step.version == 1 && slices.Contains(a.Verdicts, renew))
		}},
}
