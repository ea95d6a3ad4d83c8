package diskreserve

import (
	"fmt"
	"syscall"
	"testing"
)

func TestDefault_IsFivePercentWithinLimits(t *testing.T) {
	for total, want := range map[uint64]uint64{100 << 20: 64 << 20, 10 << 30: 512 << 20, 1 << 40: 1 << 30} {
		if got := Default(total); got != want {
			t.Errorf("Default(%d) = %d, want %d", total, got, want)
		}
	}
}

func TestFull_Errors(t *testing.T) {
	for _, c := range []struct {
		err          error
		is, mentions bool
	}{
		{nil, false, false},
		{syscall.EIO, false, false},
		{fmt.Errorf("write: %w", syscall.ENOSPC), true, true},
		{fmt.Errorf("write: %w", syscall.EDQUOT), true, true},
		{fmt.Errorf("write: %v", syscall.ENOSPC), false, true},
		{fmt.Errorf("write: %v", syscall.EDQUOT), false, true},
	} {
		if is, mentions := IsFull(c.err), MentionsFull(c.err); is != c.is || mentions != c.mentions {
			t.Errorf("%v: IsFull %t, MentionsFull %t, want %t and %t", c.err, is, mentions, c.is, c.mentions)
		}
	}
}
