//go:build cluster

package kafkadiff

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// action is something that a client or an operator does. It is a struct, whose exported fields a script prints.
type action interface {
	run(s *side) answer
}

// kind is a request that scripts send.
type kind struct {
	key            kmsg.Key
	oldest, newest int16 // the versions that both servers have
	weight         int   // how often it occurs
	// generate returns an action for a topic with the given number of ranges.
	generate func(r *rand.Rand, ranges int) action
}

var kinds = []kind{
	{kmsg.Produce, 3, 13, 32, anyProduce},
	{kmsg.Fetch, 4, 18, 18, anyFetch},
	{kmsg.ListOffsets, 1, 11, 10, anySeek},
	{kmsg.OffsetForLeaderEpoch, 2, 4, 6, anyEpochEnd},
	{kmsg.DeleteRecords, 0, 2, 3, anyDeleteRecords},
	{kmsg.OffsetCommit, 2, 10, 5, anyCommit},
	{kmsg.OffsetFetch, 1, 10, 4, anyFetchOffsets},
	{kmsg.OffsetDelete, 0, 0, 1, anyDeleteOffset},
	{kmsg.IncrementalAlterConfigs, 0, 1, 5, anyAlterSetting},
	{kmsg.AlterConfigs, 0, 2, 1, anyReplaceSettings},
	{kmsg.DescribeConfigs, 1, 4, 2, anyDescribeSettings},
	{kmsg.CreateACLs, 1, 3, 5, anyCreateACL},
	{kmsg.DescribeACLs, 1, 3, 1, anyDescribeACLs},
	{kmsg.DeleteACLs, 1, 3, 1, anyDeleteACLs},
	{kmsg.AlterClientQuotas, 0, 1, 2, anyAlterQuota},
	{kmsg.DescribeClientQuotas, 0, 1, 1, anyDescribeQuotas},
}

// step is an action with the version and the user of its request. The version is -1 if it has no single request.
type step struct {
	action  action
	version int16
	asGuest bool
}

// script begins with createTopic. Any of the other steps may be removed.
type script []step

// generate returns the script of a seed: up to three phases with a restart between them. Every third seed has
// transactions.
func generate(seed uint64) script {
	r := rand.New(rand.NewPCG(seed, 0))
	if seed%3 == 0 {
		return generateTransactions(r)
	}
	ranges := oneOf(r, 1, 1, 2)
	out := script{{action: anyCreateTopic(r, ranges), version: 2 + int16(r.IntN(6))}}
	requests := func(n int, keys ...kmsg.Key) {
		for range n {
			out = append(out, anyRequest(r, ranges, kinds, keys))
		}
	}
	do := func(a action) { out = append(out, step{action: a, version: -1}) }
	reads := []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch}
	for phase := range oneOf(r, 1, 2, 3, 3, 3) {
		if phase > 0 {
			do(restart{Crash: phase == 2})
			requests(r.IntN(4), reads...)
		}
		requests(r.IntN(25))
		if chance(r, 30) {
			do(oneOf[action](r, retention{}, compaction{TombstonesExpire: chance(r, 70)}))
			requests(r.IntN(4), reads...)
			requests(r.IntN(10))
		}
	}
	// Only reads may follow a final tombstone. After another write, each server removes it at a time of its choice.
	if chance(r, 15) {
		do(compaction{TombstonesExpire: true, EndWithTombstone: true})
		requests(4, reads...)
	}
	do(consume{})
	return out
}

// anyRequest returns a step with one of the given requests, or with any of the table if keys is empty.
func anyRequest(r *rand.Rand, ranges int, table []kind, keys []kmsg.Key) step {
	var urn []kind
	for _, k := range table {
		if len(keys) == 0 || slices.Contains(keys, k.key) {
			urn = append(urn, slices.Repeat([]kind{k}, k.weight)...)
		}
	}
	k := oneOf(r, urn...)
	return step{version: k.anyVersion(r), action: k.generate(r, ranges), asGuest: chance(r, 12)}
}

func (k kind) anyVersion(r *rand.Rand) int16 {
	if chance(r, 70) {
		return k.oldest + int16(r.IntN(int(k.newest-k.oldest)+1))
	}
	return k.newest
}

func chance(r *rand.Rand, percent int) bool { return r.IntN(100) < percent }

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// sometimes returns one of the choices with a chance in percent, and otherwise the zero value.
func sometimes[T any](r *rand.Rand, percent int, choices ...T) (value T) {
	if chance(r, percent) {
		return oneOf(r, choices...)
	}
	return value
}

func (st step) name() string { return reflect.TypeOf(st.action).Name() }

// String prints the action without the fields that have their zero value.
func (st step) String() string {
	words := []string{st.name()}
	if st.version >= 0 {
		words = append(words, fmt.Sprintf("v%d", st.version))
	}
	if st.asGuest {
		words = append(words, "as guest")
	}
	return strings.Join(appendFields(words, reflect.ValueOf(st.action)), " ")
}

func appendFields(words []string, v reflect.Value) []string {
	for i := range v.NumField() {
		switch field := v.Type().Field(i); {
		case field.Anonymous:
			words = appendFields(words, v.Field(i))
		case field.IsExported() && (!v.Field(i).IsZero() || field.Type == reflect.TypeFor[position]()):
			words = append(words, fmt.Sprintf("%s=%v", field.Name, v.Field(i).Interface()))
		}
	}
	return words
}

func (sc script) String() string {
	var b strings.Builder
	for i, st := range sc {
		fmt.Fprintf(&b, "%3d  %s\n", i+1, st)
	}
	return b.String()
}
