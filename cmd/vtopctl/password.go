package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// maxPassword is the length of the longest password in bytes.
const maxPassword = 1024

// passwordSource says where a password comes from. No flag takes the password itself, because other users of the
// machine can read the arguments of a process.
type passwordSource struct {
	stdin bool
	file  string
}

func (s *passwordSource) bind(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.stdin, "password-stdin", false, "read the password from standard input")
	cmd.Flags().StringVar(&s.file, "password-file", "", "read the password from this file")
	cmd.MarkFlagsMutuallyExclusive("password-stdin", "password-file")
}

// request reads the password of a user, and derives a credential for each mechanism.
func (s *passwordSource) request(cmd *cobra.Command, name string) (adminapi.PasswordRequest, error) {
	req := adminapi.PasswordRequest{Name: name}
	if bare, ok := strings.CutPrefix(name, acl.UserPrefix); ok {
		return req, usagef("%q is a principal: want the user's name, %s", name, plain.Text(bare))
	}
	password, err := s.read(cmd, name)
	if err != nil {
		return req, err
	}
	if password == "" || len(password) > maxPassword || !utf8.ValidString(password) ||
		strings.ContainsAny(password, "\x00\r\n") {
		return req, usagef("invalid password: want one line with 1 to %d bytes of UTF-8", maxPassword)
	}
	for _, m := range credential.Mechanisms {
		c, err := credential.New(m, password)
		if err != nil {
			return req, err
		}
		req.Credentials = append(req.Credentials, c)
	}
	return req, nil
}

func (s *passwordSource) read(cmd *cobra.Command, name string) (string, error) {
	switch in := cmd.InOrStdin(); {
	case s.file != "":
		return readPasswordFile(cmd, "password-file", s.file)
	case terminal(in): // also with --password-stdin, so that the terminal does not show the password
		return promptPassword(cmd, int(in.(*os.File).Fd()), name)
	case s.stdin:
		return readPassword(cmd, in)
	}
	return "", usagef("can't ask for the password without a terminal: add --password-stdin or --password-file FILE")
}

func readPasswordFile(cmd *cobra.Command, flag, path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", usagef("--%s: %w", flag, err)
	}
	defer func() { _ = file.Close() }()
	return readPassword(cmd, file)
}

// readPassword removes a byte order mark and the final line breaks. Blanks may be part of a password, so they stay.
func readPassword(cmd *cobra.Command, from io.Reader) (string, error) {
	const widest = 4 // bytes for each character in UTF-32
	data, err := readInput(cmd, func() ([]byte, error) {
		return io.ReadAll(io.LimitReader(from, 2*widest*maxPassword))
	})
	password := strings.TrimRight(string(input.Text([]byte(data))), "\n")
	if password != input.Trim(password) {
		warnf(cmd, "the password begins or ends with a blank or an invisible character, which is part of it")
	}
	return password, err
}

func promptPassword(cmd *cobra.Command, fd int, name string) (string, error) {
	state, err := term.GetState(fd)
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	defer func() { _ = term.Restore(fd, state) }() // after Ctrl-C, the echo is still off
	var typed [2]string
	for i, prompt := range []string{"New password for " + plain.Text(name) + ": ", "Repeat it: "} {
		fmt.Fprint(cmd.ErrOrStderr(), prompt)
		typed[i], err = readInput(cmd, func() ([]byte, error) { return term.ReadPassword(fd) })
		fmt.Fprintln(cmd.ErrOrStderr())
		if err != nil {
			return "", err
		}
	}
	if typed[0] != typed[1] {
		return "", usagef("the passwords differ: nothing was changed")
	}
	return typed[0], nil
}
