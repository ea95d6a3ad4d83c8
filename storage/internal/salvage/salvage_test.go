package salvage

import (
	"regexp"
	"testing"

	"github.com/vtop-log/vtop/storage/vfs"
)

// An operator's copy or a temporary file must not be replayed.
func FuzzSalvageName(f *testing.F) {
	const name = "00000000000000000007-0000000100-00000000000000ab.log"
	for _, seed := range []string{name, name + vfs.TempSuffix, name[1:], "-" + name[1:], name[:21] + "-" + name[22:]} {
		f.Add(seed)
	}
	form := regexp.MustCompile(`^0\d{19}-\d{10}-[0-9a-f]{16}\.log$`)
	f.Fuzz(func(t *testing.T, name string) {
		want := form.MatchString(name) && name[:20] <= "09223372036854775807"
		if b, got := ParseName(name); got != want {
			t.Errorf("%q: got %t and %+v, want %t", name, got, b, want)
		}
	})
}
