package raftnode

import (
	"context"
	"reflect"

	"github.com/hashicorp/raft"
)

// Await runs f, which waits for a Raft future, until ctx ends. The future of a leader whose disk hangs never returns;
// the goroutine of f then ends together with Raft.
func Await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Result waits for a future that Raft has just returned. After Stop, it returns raft.ErrRaftShutdown, although the
// request may have been committed.
//
// Raft never completes a future that is in one of its queues at the shutdown, so the waiting goroutine would stay in a
// process that goes on, such as a test. Each future has a field that ends the wait. Raft leaves that unset, and its
// types are not exported.
func (n *Node) Result(future raft.Future) error {
	if v := reflect.ValueOf(future); v.Kind() == reflect.Pointer { // the others are complete
		// A module that imports vtoptest may select a version of Raft without the field.
		if field := v.Elem().FieldByName("ShutdownCh"); field.CanSet() && field.Type() == reflect.TypeOf(n.stopped) {
			field.Set(reflect.ValueOf(n.stopped))
		}
	}
	return future.Error()
}
