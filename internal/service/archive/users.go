package archive

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/input"
)

// ReadKey returns the cipher for users' credentials. The file has 32 bytes in base64.
func ReadKey(path string) (cipher.AEAD, error) {
	text, err := input.ReadText(path)
	if err != nil {
		return nil, err
	}
	key, err := base64.StdEncoding.DecodeString(input.Clean(string(text)))
	if err != nil || len(key) != 32 {
		return nil, fmt.Errorf("%s: want 32 bytes in base64: create it with 'openssl rand -base64 32'", path)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// SealUsers adds the credentials of users to the point, encrypted.
func (p *Point) SealUsers(key cipher.AEAD, users []*fsm.User) error {
	plain, err := Marshal(&users)
	p.Credentials = key.Seal(nil, nil, plain, p.Cluster[:])
	return err
}

// OpenUsers returns what SealUsers has added.
func (p *Point) OpenUsers(key cipher.AEAD) ([]fsm.User, error) {
	plain, err := key.Open(nil, nil, p.Credentials, p.Cluster[:])
	if err != nil {
		return nil, errors.New("the passwords in the point were encrypted with another key than that of --backup-key-file")
	}
	users, err := Unmarshal[[]fsm.User](plain)
	return *users, err
}
