package main

import (
	"fmt"
	"os"

	"github.com/hashicorp/go-hclog"
)

// openToOthers reports whether users other than the owner and the group have any access to a file or directory. It
// ignores pipes and devices, and a path that cannot be examined: opening that reports the error.
func openToOthers(path string) (mode os.FileMode, open bool) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() && !info.IsDir() {
		return 0, false
	}
	return info.Mode().Perm(), info.Mode().Perm()&0o007 != 0
}

// checkPrivate refuses a file with a secret that all users of the machine can access.
func checkPrivate(path, secret string) error {
	if mode, open := openToOthers(path); open {
		return fmt.Errorf("%s contains %s, but all users can access it (mode %04o): run 'chmod o-rwx %s'", path, secret,
			mode, path)
	}
	return nil
}

// checkPrivateKey applies checkPrivate to the key that a flag names.
func checkPrivateKey(refuse refuser, flag, path string) {
	if err := checkPrivate(path, "a private key"); err != nil {
		refuse("%s: %w", flag, err)
	}
}

// warnIfShared logs the directories with records or credentials that all users of the machine can access.
func warnIfShared(log hclog.Logger, dirs ...string) {
	for _, dir := range dirs {
		if mode, open := openToOthers(dir); open {
			log.Warn("all users of this machine can access a data directory", "dir", dir, "mode",
				fmt.Sprintf("%04o", mode), "hint", "run 'chmod o-rwx "+dir+"'")
		}
	}
}
