package external

import (
	"os"
	"strings"
)

// GoFlags returns the setting of GOFLAGS for a build inside a test. It has the given flags, and those of the test's own
// build that change how packages are compiled. So both share the compiled libraries.
func GoFlags(flags ...string) string {
	for flag := range strings.FieldsSeq(os.Getenv("GOFLAGS")) {
		if flag == "-trimpath" || strings.HasPrefix(flag, "-gcflags=") || strings.HasPrefix(flag, "-toolexec=") {
			flags = append(flags, flag)
		}
	}
	return "GOFLAGS=" + strings.Join(flags, " ")
}

// Unoptimized is a build flag for a test that must compile all of vtop again. It shortens that build, and leaves the
// libraries to the build cache.
const Unoptimized = "-gcflags=github.com/vtop-log/vtop/...=-N -l -dwarf=false"
