package profiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// DirVariable replaces the default directory of the profiles.
const DirVariable = "VTOPCTL_PROFILE_DIR"

const (
	suffix      = ".toml"
	currentFile = "current"
)

// ErrNotFound says that no profile has a name.
var ErrNotFound = errors.New("not found")

var validName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)

// Dir has a file for each profile, and one with the name of the current profile. The empty Dir has no profiles.
type Dir string

// UserDir returns the user's directory. It is empty for a user without a home.
func UserDir() Dir {
	dir := input.Path(os.Getenv(DirVariable))
	if dir == "" {
		config, err := os.UserConfigDir()
		if err != nil {
			return ""
		}
		dir = filepath.Join(config, "vtop", "profiles")
	}
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return Dir(dir)
}

// File returns the path of a profile.
func (d Dir) File(name string) string { return filepath.Join(string(d), name+suffix) }

// CheckName refuses a name that is not safe as that of a file, or in a command.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("profile name %q: want 1 to 63 letters, digits, dots, dashes and underscores, beginning with a "+
			"letter or a digit", name)
	}
	return nil
}

// Names returns the names of all profiles, sorted.
func (d Dir) Names() (names []string, _ error) {
	entries, err := os.ReadDir(string(d))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), suffix); ok && CheckName(name) == nil {
			names = append(names, name)
		}
	}
	return names, nil
}

// Load reads a profile.
func (d Dir) Load(name string) (*Profile, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	text, err := input.ReadText(d.File(name))
	if d == "" || errors.Is(err, fs.ErrNotExist) {
		return nil, d.notFound(name)
	}
	var p *Profile
	if err == nil {
		p, err = decode(name, d.File(name), text)
	}
	if err != nil {
		return nil, fmt.Errorf("profile %s: %w", name, err)
	}
	return p, nil
}

func (d Dir) notFound(name string) error {
	if d == "" {
		return fmt.Errorf("profile %s %w: neither HOME nor %s is set", name, ErrNotFound, DirVariable)
	}
	advice := "vtopctl profile create makes one"
	if names, _ := d.Names(); len(names) > 0 {
		advice = "the directory has " + phrase.UpTo(10, names)
	}
	return fmt.Errorf("profile %s %w in %s; %s", name, ErrNotFound, d, advice)
}

// Save creates or replaces a profile.
func (d Dir) Save(p *Profile) error {
	if err := errors.Join(CheckName(p.Name), p.Validate()); err != nil {
		return err
	}
	data, err := p.encode()
	if err != nil {
		return err
	}
	return d.write(d.File(p.Name), data)
}

func (d Dir) write(path string, data []byte) error {
	if d == "" {
		return fmt.Errorf("no directory for profiles: set HOME or %s", DirVariable)
	}
	return configfile.Replace(path, data)
}

// Delete removes a profile, even one that can't be read.
func (d Dir) Delete(name string) error {
	if _, err := d.Load(name); CheckName(name) != nil || errors.Is(err, ErrNotFound) {
		return err
	}
	return os.Remove(d.File(name))
}

// Current returns the name of the current profile, or "". A directory that the user can't enter has none, because
// sudo and services often keep the home of another user.
func (d Dir) Current() (string, error) {
	path := filepath.Join(string(d), currentFile)
	if _, err := os.Lstat(path); d == "" || err != nil {
		return "", nil
	}
	text, err := input.ReadText(path)
	if err != nil {
		return "", fmt.Errorf("read the name of the current profile: %w", err)
	}
	return input.Clean(string(text)), nil
}

// Use makes a profile the current one. With "", none is.
func (d Dir) Use(name string) error {
	path := filepath.Join(string(d), currentFile)
	if name == "" {
		if _, err := os.Lstat(path); d == "" || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return os.Remove(path)
	}
	if _, err := d.Load(name); err != nil {
		return err
	}
	return d.write(path, []byte(name+"\n"))
}
