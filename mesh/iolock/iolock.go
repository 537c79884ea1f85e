// Package iolock provides a mutex that may be held during I/O. Waiting for a sync.Mutex would stop the simulator's virtual
// time, and with it the I/O.
package iolock

import "sync"

// Mutex implements sync.Locker. The zero value is unlocked. It must not be copied after its first use.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock blocks until the mutex is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock releases the mutex.
func (m *Mutex) Unlock() { <-m.held }
