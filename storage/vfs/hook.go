package vfs

import (
	"errors"
	"fmt"
	"io/fs"
)

// OpKind is the type of an Op.
type OpKind uint8

// The operations that a Hook sees. OpRead and OpOpen change nothing and are not numbered.
const (
	OpRead OpKind = iota + 1
	OpOpen
	OpCreate
	OpWrite
	OpTruncate
	OpSync
	OpSyncData
	OpRename
	OpRemove
	OpMkdir
	OpSyncDir
	OpLink
	OpWriteOut
)

var opNames = [...]string{
	OpRead: "read", OpOpen: "open", OpCreate: "create", OpWrite: "write", OpTruncate: "truncate", OpSync: "sync",
	OpSyncData: "syncdata", OpRename: "rename", OpRemove: "remove", OpMkdir: "mkdir", OpSyncDir: "syncdir",
	OpLink: "link", OpWriteOut: "writeout",
}

// String returns the operation's name in lower case.
func (k OpKind) String() string {
	if int(k) < len(opNames) && opNames[k] != "" {
		return opNames[k]
	}
	return "unknown"
}

// Changes reports whether the operation modifies the disk and is therefore numbered.
func (k OpKind) Changes() bool { return k > OpOpen }

// IsSync reports whether the operation makes something durable.
func (k OpKind) IsSync() bool {
	return k == OpSync || k == OpSyncData || k == OpSyncDir
}

// Op is one call that is about to be made.
type Op struct {
	// N numbers the modifying calls on one FS, starting at 1. It is 0 for OpRead and OpOpen.
	N    uint64
	Kind OpKind
	// Name is the path of the file or directory. For an open file, it is the path used to open it.
	Name string
	// To is the new path of OpRename and OpLink.
	To string
	// Off is the byte position of a read or write, or the new length for OpTruncate.
	Off int64
	// Len is the number of bytes of a read or write.
	Len int
}

// String describes the call for traces: "write a/b 0+4096", "rename a b", "truncate a 512".
func (o Op) String() string {
	switch o.Kind {
	case OpRead, OpWrite:
		return fmt.Sprintf("%s %s %d+%d", o.Kind, o.Name, o.Off, o.Len)
	case OpTruncate:
		return fmt.Sprintf("%s %s %d", o.Kind, o.Name, o.Off)
	case OpRename, OpLink:
		return fmt.Sprintf("%s %s %s", o.Kind, o.Name, o.To)
	}
	return fmt.Sprintf("%s %s", o.Kind, o.Name)
}

// Hook runs before each call, on the calling goroutine and outside all locks of the FS, so it may block to simulate a
// hung disk. It must be safe for concurrent use. Its result decides what happens:
//
//   - nil: the call proceeds.
//   - ErrPowerCut: the power fails during the call. See CrashFS.
//   - *ShortWrite, for OpWrite: the first N bytes are written, then Err is returned.
//   - any other error: the call is skipped and returns that error with the path. A sync that fails this way may lose
//     unsynced data; see CrashFS.
type Hook func(Op) error

// ErrPowerCut is returned by a Hook to simulate a power failure. All later calls return it too.
var ErrPowerCut = errors.New("the power was cut")

// ShortWrite is returned by a Hook to write only the first N bytes and then fail with Err, like a disk that fills up.
type ShortWrite struct {
	N   int
	Err error
}

// Error implements error.
func (s *ShortWrite) Error() string { return fmt.Sprintf("short write of %d bytes: %v", s.N, s.Err) }

// Unwrap returns Err.
func (s *ShortWrite) Unwrap() error { return s.Err }

// SetHook replaces the hook; nil removes it. Calls that have already entered the old hook are not affected.
func (c *CrashFS) SetHook(hook Hook) { c.hook.Store(&hook) }

// Ops returns the number of modifying calls attempted so far. Tests use it to try every crash point.
func (c *CrashFS) Ops() uint64 { return c.ops.Load() }

// PowerCut makes all calls fail with ErrPowerCut from now on. Files stay as they are: see CrashFS.CrashClone.
func (c *CrashFS) PowerCut() { c.dead.Store(true) }

// ask numbers op, runs the hook and returns its result.
func (c *CrashFS) ask(op Op) error {
	if op.Kind.Changes() {
		op.N = c.ops.Add(1)
	}
	if c.dead.Load() {
		return ErrPowerCut
	}
	if hook := c.hook.Load(); hook != nil && *hook != nil {
		return (*hook)(op)
	}
	return nil
}

// pathError adds the operation and the path to err, as package os does.
func pathError(op Op, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op.Kind.String(), Path: op.Name, Err: err}
}
