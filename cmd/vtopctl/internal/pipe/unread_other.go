//go:build !linux

package pipe

import "os"

// unreadBytes returns how much the reader has not taken yet, or 0 if that is unknown. macOS reports it as the size of
// a pipe.
func unreadBytes(file *os.File, socket bool) int64 {
	if info, err := file.Stat(); err == nil && !socket {
		return info.Size()
	}
	return 0
}
