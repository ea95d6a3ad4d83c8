package access

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Among returns a function that reports whether one of the users has a name.
func Among(users []adminapi.User) func(name string) bool {
	return func(name string) bool {
		return slices.ContainsFunc(users, func(u adminapi.User) bool { return u.Name == name })
	}
}

// CheckUser refuses a principal in the place of a user's name.
func CheckUser(name string) error {
	if bare, ok := strings.CutPrefix(name, acl.UserPrefix); ok {
		return fmt.Errorf("%q is a principal: want the user's name, %s", name, plain.Text(bare))
	}
	return nil
}

// CheckPassword refuses a password that clients could not send. Its error never contains the password.
func CheckPassword(password string) error {
	if password == "" || len(password) > clientflags.MaxPassword || !utf8.ValidString(password) ||
		strings.ContainsAny(password, "\x00\r\n") {
		return fmt.Errorf("invalid password: want one line with 1 to %d bytes of UTF-8", clientflags.MaxPassword)
	}
	return nil
}

// Credentials derives a credential for each mechanism, so that the password itself is never sent to a node.
func Credentials(name, password string) (adminapi.PasswordRequest, error) {
	req := adminapi.PasswordRequest{Name: name}
	for _, m := range credential.Mechanisms {
		c, err := credential.New(m, password)
		if err != nil {
			return req, err
		}
		req.Credentials = append(req.Credentials, c)
	}
	return req, nil
}
