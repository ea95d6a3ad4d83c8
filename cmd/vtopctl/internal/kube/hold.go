package kube

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/vtop-log/vtop/wait"
)

// Hold waits while a file exists, and calls began if it has to. A file that cannot be checked counts as existing: a
// node must not start on a restored volume before that is marked.
func Hold(ctx context.Context, file string, began func()) (waited bool, _ error) {
	for {
		if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
			return waited, nil
		}
		if !waited {
			waited = true
			began()
		}
		if err := wait.Sleep(ctx, retryPause); err != nil {
			return true, err
		}
	}
}
