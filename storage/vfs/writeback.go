package vfs

// StartWriteBack is a hint to start writing part of a file to disk, so that later syncs on the same disk have little to
// do. It does not wait and does not make anything durable. No File supports the hint at present, so it has no effect.
func StartWriteBack(f File, off, n int64) {
	if w, ok := f.(interface{ startWriteBack(off, n int64) }); ok {
		w.startWriteBack(off, n)
	}
}
