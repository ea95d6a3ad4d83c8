// Package certdir reads and writes a directory with a certificate authority and the certificates that it has issued.
// It never overwrites a file: a key that is replaced by mistake takes a cluster down.
package certdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/tlsid"
)

const (
	// CA is the name of the authority's files.
	CA = "ca"
	// AuthorityDays and CertificateDays are the default validities.
	AuthorityDays   = 3650
	CertificateDays = 397
	// TempPrefix begins the name of a file that is being written. Only a killed process leaves one behind.
	TempPrefix = ".new-"
)

// Paths returns the names of a certificate's two files.
func Paths(dir, name string) (cert, key string) {
	return filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key")
}

// File is a file that does not exist yet.
type File struct {
	Path string
	Data []byte
	Mode fs.FileMode
}

// Pair returns the files of a certificate. The key is first, because a certificate without its key would look like a
// finished pair.
func Pair(dir, name string, cert, key []byte) []File {
	certPath, keyPath := Paths(dir, name)
	return []File{{keyPath, key, 0o600}, {certPath, cert, 0o644}}
}

// NewAuthority returns a new authority and its files.
func NewAuthority(dir, commonName string, valid time.Duration) (*tlsid.Authority, []File, error) {
	ca, err := tlsid.NewAuthority(commonName, valid, time.Now())
	if err != nil {
		return nil, nil, err
	}
	key, err := ca.KeyPEM()
	return ca, Pair(dir, CA, ca.CertPEM(), key), err
}

// ReadAuthority reads the authority of a directory.
func ReadAuthority(dir string) (*tlsid.Authority, error) {
	certPath, keyPath := Paths(dir, CA)
	cert, err := input.ReadCertificates(certPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: make an authority first with vtopctl cert init --dir %s", err, dir)
	} else if err != nil {
		return nil, err
	}
	key, err := input.ReadKey(keyPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: a new certificate needs the authority's key, so put that file back", err)
	} else if err != nil {
		return nil, err
	}
	return tlsid.ParseAuthority(cert, key)
}

// Create writes the files in their order, and creates their directories as private ones. It stops at the first file
// that exists. After an interruption, each file is either complete or absent.
func Create(files []File) error {
	for _, f := range files {
		if err := f.create(); errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%s exists: remove it yourself to replace it", f.Path)
		} else if err != nil {
			return fmt.Errorf("write %s: %w", f.Path, err)
		}
	}
	return nil
}

func (f File) create() error {
	if _, err := os.Lstat(f.Path); err == nil {
		return fs.ErrExist
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return err
	}
	temp, err := os.CreateTemp(filepath.Dir(f.Path), TempPrefix)
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	_ = temp.Chmod(f.Mode) // on a file system without modes, the file stays as it is
	_, err = temp.Write(f.Data)
	if err = errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return err
	}
	// Unlike a rename, a link fails if another process has created the file meanwhile. FAT has no links.
	if err = os.Link(temp.Name(), f.Path); err != nil && !errors.Is(err, fs.ErrExist) {
		return os.Rename(temp.Name(), f.Path)
	}
	return err
}
