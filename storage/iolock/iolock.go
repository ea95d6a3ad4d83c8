// Package iolock provides a mutex for locks that are held across I/O. Its waiters block on a channel, which
// testing/synctest treats as durably blocked. Virtual time can therefore advance while the holder waits for a
// simulated disk. For locks that protect only memory, sync.Mutex is faster.
package iolock

import "sync"

// Mutex is a mutual exclusion lock. The zero Mutex is unlocked. It must not be copied after its first use.
type Mutex struct {
	once sync.Once
	held chan struct{} // contains one element while locked
}

func (m *Mutex) channel() chan struct{} {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	return m.held
}

// Lock blocks until it has locked m.
func (m *Mutex) Lock() { m.channel() <- struct{}{} }

// TryLock locks m if it is free, and reports whether it did.
func (m *Mutex) TryLock() bool {
	select {
	case m.channel() <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock unlocks m. It panics if m is not locked.
func (m *Mutex) Unlock() {
	select {
	case <-m.channel():
	default:
		panic("iolock: unlock of an unlocked Mutex")
	}
}
