package share

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// namesField is the number of the list of topics in a stored subscription, which is a grouppb.Subscription.
const namesField = 1

// Topics iterates over the names in the stored subscription of a member. A share consumer has no regular expression.
// The state machine uses the result, so it must never change.
func Topics(subscription []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := subscription; ; {
			number, kind, size := protowire.ConsumeField(rest)
			if size < 0 {
				return
			}
			if _, _, tagSize := protowire.ConsumeTag(rest); number == namesField && kind == protowire.BytesType {
				if name, _ := protowire.ConsumeBytes(rest[tagSize:]); !yield(name) {
					return
				}
			}
			rest = rest[size:]
		}
	}
}
