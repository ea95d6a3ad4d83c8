package main

import (
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/internal/base/configfile"
)

// checkPrivateKey applies configfile.CheckPrivate to the key that a flag names.
func checkPrivateKey(refuse refuser, flag, path string) {
	if err := configfile.CheckPrivate(path, "a private key"); err != nil {
		refuse("%s: %w", flag, err)
	}
}

// warnIfShared logs the directories with records or credentials that all users of the machine can access.
func warnIfShared(log hclog.Logger, dirs ...string) {
	for _, dir := range dirs {
		if mode, open := configfile.OpenToOthers(dir); open {
			log.Warn("all users of this machine can access a data directory", "dir", dir, "mode",
				fmt.Sprintf("%04o", mode), "hint", "run 'chmod o-rwx "+dir+"'")
		}
	}
}
