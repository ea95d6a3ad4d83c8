package manifest

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop"
)

// Name identifies the files of a segment within a replica's directory.
type Name struct {
	Base vtop.Offset
	// Generation is 0 for a segment that was never compacted.
	Generation uint32
}

// Name returns the name of the segment's files.
func (m *Manifest) Name() Name { return Name{m.Base, m.Generation} }

// File returns the name of one of the segment's files. The offset has 20 digits, so that names sort by offset.
func (n Name) File(suffix string) string {
	if n.Generation == 0 {
		return fmt.Sprintf("%020d%s", n.Base, suffix)
	}
	return fmt.Sprintf("%020d-g%d%s", n.Base, n.Generation, suffix)
}

// ParseName is the inverse of Name.File.
func ParseName(file, suffix string) (Name, bool) {
	digits, rest, _ := strings.Cut(strings.TrimSuffix(file, suffix), "-g")
	base, _ := strconv.ParseUint(digits, 10, 63) // the comparison below rejects all invalid numbers
	generation, _ := strconv.ParseUint(rest, 10, 32)
	n := Name{vtop.Offset(base), uint32(generation)}
	return n, n.File(suffix) == file
}

// Compare orders names by offset, and then newest generation first. A compacted segment therefore comes before all the
// segments that it replaces.
func (n Name) Compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Base, other.Base), cmp.Compare(other.Generation, n.Generation))
}

// Replaces reports whether m is a compacted segment that makes the segment with the given name obsolete.
func (m *Manifest) Replaces(n Name) bool {
	return n.Generation < m.Generation && m.Base <= n.Base && n.Base < m.End
}
