package main

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/internal/base/volatile"
)

// warnIfVolatile logs the node's directories that are in memory, and returns them. It is no error, because tests and
// trials use such directories on purpose.
func warnIfVolatile(log hclog.Logger, c config) []volatile.Dir {
	store := ""
	if filepath.IsAbs(c.backup.URL) { // not a bucket
		store = c.backup.URL
	}
	dirs := volatile.Find(c.DataDir, c.JournalDir, store)
	for _, d := range dirs {
		log.Warn("a directory is in memory: "+volatile.Loss(d.Setting), "setting", d.Setting, "dir", d.Path,
			"file_system", d.FileSystem, "hint", volatile.Remedy(d.Setting))
	}
	return dirs
}

// noteVolatileDev is for vtopd dev, whose nodes log only to files.
func noteVolatileDev(out io.Writer, nodes []*devNode) {
	for _, n := range nodes {
		if dirs := volatile.Find(n.dir, "", ""); len(dirs) > 0 {
			fmt.Fprintf(out, "%s is in memory (%s): %s. To keep them, use a --data-dir on a disk\n", dirs[0].Path,
				dirs[0].FileSystem, volatile.Loss(volatile.DataDir))
			return
		}
	}
}
