//go:build !linux

package cli

// clearDumpable does nothing, because only Linux ignores RLIMIT_CORE for some dumps.
func clearDumpable() error { return nil }
