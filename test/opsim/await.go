package opsim

import (
	"fmt"
	"testing/synctest"
	"time"
)

// patience ends a wait that hangs. It is virtual time, so the load of the machine does not matter.
const patience = 5 * time.Minute

// await calls try until it succeeds. Before each call, all other goroutines run until they block.
func await(what string, try func() error) error {
	began := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, time.Second) {
		synctest.Wait()
		err := try()
		if err == nil {
			return nil
		}
		if time.Since(began) > patience {
			return fmt.Errorf("%s: %w", what, err)
		}
		time.Sleep(pause)
	}
}
