package clientflags

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/internal/base/input"
)

// MaxPassword is the length of the longest password in bytes.
const MaxPassword = 1024

// ErrInterrupted is returned if Ctrl-C ends the wait for an input.
var ErrInterrupted = errors.New("interrupted: nothing was changed")

// ReadPasswordFile reads the password in the file that a flag names.
func ReadPasswordFile(cmd *cobra.Command, flag, path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("--%s: %w", flag, err)
	}
	defer func() { _ = file.Close() }()
	return ReadPassword(cmd, path, file)
}

// ReadPassword removes a byte order mark and the final line breaks. Blanks may be part of a password, so they stay.
// An error calls the input name.
func ReadPassword(cmd *cobra.Command, name string, from io.Reader) (string, error) {
	text, err := ReadText(cmd, name, io.LimitReader(from, 8*MaxPassword)) // too long in any encoding
	password := strings.TrimRight(text, "\n")
	if password != input.Trim(password) {
		fmt.Fprintln(cmd.ErrOrStderr(),
			"warning: the password begins or ends with a blank or an invisible character, which is part of it")
	}
	return password, err
}

// ReadText is ReadInput for all the text in a reader, as input.Text converts it.
func ReadText(cmd *cobra.Command, name string, from io.Reader) (string, error) {
	return ReadInput(cmd, func() ([]byte, error) {
		data, err := io.ReadAll(from)
		if err != nil {
			return nil, err
		}
		return input.Text(name, data)
	})
}

// ReadInput waits for read, or for Ctrl-C. A read from a terminal can't be cancelled: it then ends with the process.
func ReadInput(cmd *cobra.Command, read func() ([]byte, error)) (string, error) {
	var data []byte
	done := make(chan error, 1)
	go func() {
		var err error
		data, err = read()
		done <- err
	}()
	select {
	case <-cmd.Context().Done():
		return "", ErrInterrupted
	case err := <-done:
		return string(data), err
	}
}

// bearerToken takes the contents of a file or a variable, and its name.
func bearerToken(text []byte, from string) (string, error) {
	token := strings.TrimPrefix(input.Clean(string(text)), "Bearer ")
	if token == "" {
		return "", fmt.Errorf("%s has no token", from)
	}
	return token, nil
}
