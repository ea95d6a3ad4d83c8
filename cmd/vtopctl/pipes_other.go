//go:build !linux

package main

import "os"

// unreadBytes returns 0, because only Linux shows the writer of a pipe how much is in it.
func unreadBytes(*os.File) int { return 0 }
