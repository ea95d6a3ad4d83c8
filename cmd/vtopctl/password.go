package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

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
	if err := access.CheckUser(name); err != nil {
		return adminapi.PasswordRequest{}, usagef("%w", err)
	}
	password, err := s.read(cmd, name)
	if err != nil {
		return adminapi.PasswordRequest{}, err
	}
	if err := access.CheckPassword(password); err != nil {
		return adminapi.PasswordRequest{}, usagef("%w", err)
	}
	return access.Credentials(name, password)
}

func (s *passwordSource) read(cmd *cobra.Command, name string) (string, error) {
	switch in := cmd.InOrStdin(); {
	case s.file != "":
		return clientflags.ReadPasswordFile(cmd, "password-file", s.file)
	case terminal(in): // also with --password-stdin, so that the terminal does not show the password
		return promptPassword(cmd, int(in.(*os.File).Fd()), name)
	case s.stdin:
		return clientflags.ReadPassword(cmd, "standard input", in)
	}
	return "", usagef("can't ask for the password without a terminal: add --password-stdin or --password-file FILE")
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
		typed[i], err = clientflags.ReadInput(cmd, func() ([]byte, error) { return term.ReadPassword(fd) })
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
