//go:build !linux

package volatile

func (mounts) inMemory(string) string { return "" }
