package tlsid

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/vtop-log/vtop/internal/base/input"
)

const (
	// maxFile is the largest PEM file in bytes.
	maxFile = 1 << 20
	// retryAfter is the pause before a set of invalid files is read again if the files have not changed.
	retryAfter = time.Second
)

// Files has the paths of the PEM files of a port. Cert has the certificate, followed by any intermediates. CA may
// contain several authorities, so that one can be replaced. It is empty if no certificates of others are verified.
type Files struct {
	Cert, Key, CA string
}

// Certificates is the content of one valid set of Files. It is immutable.
type Certificates struct {
	Own tls.Certificate
	// Authorities is nil if there is no CA file.
	Authorities *x509.CertPool
}

// Reloader reads Files again when they change, so that a renewed certificate needs no restart. If the new files are
// invalid, perhaps because they are just being replaced, the previous ones stay in use. T is the value that is built
// from the files, such as a *tls.Config. A Reloader is safe for concurrent use.
type Reloader[T any] struct {
	files Files
	build func(Certificates) (T, error)

	mu    sync.Mutex
	value T
	leaf  *x509.Certificate
	// loaded is the version of the files that is in use. failed is the last invalid version, and err is its error.
	loaded, failed stamps
	failedAt       time.Time
	err            error
}

// stamps identifies one version of the three files.
type stamps [3]struct {
	mtime time.Time
	size  int64
}

// NewReloader reads the files for the first time. build is called for each version of them, and may refuse it.
func NewReloader[T any](files Files, build func(Certificates) (T, error)) (*Reloader[T], error) {
	r := &Reloader[T]{files: files, build: build}
	if err := r.ReloadErr(); err != nil {
		return nil, err
	}
	return r, nil
}

// Current returns the result of the newest valid files. Like all methods, it first checks whether they have changed.
func (r *Reloader[T]) Current() T {
	value, _, _ := r.refresh()
	return value
}

// NotAfter returns when the certificate in use expires.
func (r *Reloader[T]) NotAfter() time.Time {
	_, leaf, _ := r.refresh()
	return leaf.NotAfter
}

// NotBefore returns the start of validity of the certificate in use.
func (r *Reloader[T]) NotBefore() time.Time {
	_, leaf, _ := r.refresh()
	return leaf.NotBefore
}

// ReloadErr returns why the present files are not in use; nil if they are.
func (r *Reloader[T]) ReloadErr() error {
	_, _, err := r.refresh()
	return err
}

func (r *Reloader[T]) refresh() (T, *x509.Certificate, error) {
	now, err := r.files.stat()
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		r.err, r.failed = err, stamps{}
	case now == r.loaded:
		r.err, r.failed = nil, stamps{}
	case now != r.failed || time.Since(r.failedAt) >= retryAfter:
		if r.err = r.load(); r.err == nil {
			r.loaded, r.failed = now, stamps{}
		} else {
			r.failed, r.failedAt = now, time.Now()
		}
	}
	return r.value, r.leaf, r.err
}

func (r *Reloader[T]) load() error {
	certs, err := r.files.read()
	if err != nil {
		return err
	}
	value, err := r.build(certs)
	if err == nil {
		r.value, r.leaf = value, certs.Own.Leaf
	}
	return err
}

func (f Files) names() []string {
	if f.CA == "" {
		return []string{f.Cert, f.Key}
	}
	return []string{f.Cert, f.Key, f.CA}
}

func (f Files) stat() (s stamps, _ error) {
	for i, name := range f.names() {
		info, err := os.Stat(name)
		if err != nil {
			return s, fmt.Errorf("read TLS file: %w", err)
		}
		if info.Size() > maxFile {
			return s, fmt.Errorf("TLS file %s has %d bytes; it may have at most %d", name, info.Size(), maxFile)
		}
		s[i].mtime, s[i].size = info.ModTime(), info.Size()
	}
	return s, nil
}

func (f Files) read() (c Certificates, err error) {
	if c.Own, err = input.ReadKeyPair(f.Cert, f.Key); err == nil && f.CA != "" {
		c.Authorities, err = input.ReadAuthorities(f.CA)
	}
	return c, err
}
