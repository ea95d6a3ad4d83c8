package configfile

import (
	"fmt"
	"os"
)

// OpenToOthers reports whether users other than the owner and the group have any access to a file or directory. It
// ignores pipes and devices, and a path that cannot be examined: opening that reports the error.
func OpenToOthers(path string) (mode os.FileMode, open bool) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() && !info.IsDir() {
		return 0, false
	}
	return info.Mode().Perm(), info.Mode().Perm()&0o007 != 0
}

// CheckPrivate refuses a file with a secret that all users of the machine can access.
func CheckPrivate(path, secret string) error {
	if mode, open := OpenToOthers(path); open {
		return fmt.Errorf("%s contains %s, but all users can access it (mode %04o): run 'chmod o-rwx %s'", path, secret,
			mode, path)
	}
	return nil
}
