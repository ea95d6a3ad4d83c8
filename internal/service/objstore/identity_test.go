package objstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/internal/base/parallel"
)

// These tests replace the library, so that they can control the time. Those in test/backup use it.

// issuer numbers its keys, which last for an hour. While it is down, it does not answer.
type issuer struct {
	issued atomic.Int32
	down   atomic.Bool
}

func (i *issuer) identity() *Identity {
	return &Identity{source: "the issuer", fetch: func(ctx context.Context) (Keys, time.Time, error) {
		if i.down.Load() {
			<-ctx.Done()
			return Keys{}, time.Time{}, ctx.Err()
		}
		return Keys{ID: fmt.Sprint("key", i.issued.Add(1)), Secret: secret}, time.Now().Add(time.Hour), nil
	}}
}

func TestIdentity_RenewsEarlyAndOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var service issuer
		id := service.identity()
		after := func(pause time.Duration, want string) {
			t.Helper()
			time.Sleep(pause)
			parallel.For(8, 8, func(int) {
				began := time.Now()
				if keys, err := id.keys(t.Context()); !strings.Contains(fmt.Sprint(keys.ID, err), want) ||
					err == nil && time.Since(began) > 0 {
					t.Errorf("got %s and %v after %s, want %s", keys.ID, err, time.Since(began), want)
				}
			})
		}
		after(0, "key1")
		after(29*time.Minute, "key1")
		after(2*time.Minute, "key")
		after(time.Second, "key2")
		service.down.Store(true)
		after(59*time.Minute, "key2")
		after(2*time.Minute, "--store-identity gets no keys from the issuer")
		service.down.Store(false)
		after(time.Second, "key3")
	})
}

func TestIdentity_ReplacesKeysThatTheStoreRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var service issuer
		s, n := inMemory(t, "s3://backups", Options{Identity: service.identity(), Patience: 2 * time.Minute})
		n.inject(func(r *http.Request) *http.Response {
			if strings.Contains(r.Header.Get("Authorization"), "key1/") {
				return refuse(400, "ExpiredToken", "")
			}
			return nil
		})
		if err := put(t, s, "a", "x"); err != nil || service.issued.Load() != 2 {
			t.Errorf("with %d keys: %v", service.issued.Load(), err)
		}
		service.down.Store(true)
		time.Sleep(2 * time.Hour)
		time.AfterFunc(time.Minute, func() { service.down.Store(false) })
		if err := put(t, s, "a", "x"); err != nil {
			t.Errorf("after a minute without keys: %v", err)
		}
		service.down.Store(true)
		time.Sleep(2 * time.Hour)
		if err := put(t, s, "a", "x"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("without keys: %v", err)
		}
	})
}
