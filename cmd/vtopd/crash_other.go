//go:build !linux || !(amd64 || arm64)

package main

// makeAbortFatal does nothing, because the container image is only for Linux on amd64 and arm64.
func makeAbortFatal() {}
