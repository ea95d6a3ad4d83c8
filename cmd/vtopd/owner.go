package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// warnOfOtherOwner warns if a command that writes to a data directory runs as another user than the node, usually as
// root. The node could not open the new files.
func warnOfOtherOwner(w io.Writer, dataDir string, user int) {
	info, err := os.Stat(filepath.Join(dataDir, "store"))
	if err != nil {
		return // the command reports that
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != user {
		fmt.Fprintf(w, "warning: this command runs as user %d, but the node's files belong to user %d, who may not be "+
			"able to open the files that it writes. Before you start the node, run: chown -R %[2]d:%d %q\n",
			user, stat.Uid, stat.Gid, dataDir)
	}
}
