//go:build !linux

package raftdb

import "os"

// Other systems keep no reserve.
func allocated(*os.File) int64 { return 0 }

func allocate(*os.File, int64, int64) error { return nil }
