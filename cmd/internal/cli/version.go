package cli

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// The number of the release that this source belongs to. docs/upgrade.md lists the earlier ones.
const major, minor = 0, 7

// Version returns one word that identifies this build. It is a Git tag, or the number of the release with the time and
// the hash of the commit. If no commit describes the source, it ends with a fingerprint of the executable:
//
//	v0.7.0                                                   a tag
//	v0.7.0-20260102150405-0123456789ab                       another commit
//	v0.7.0-20260102150405-0123456789ab+dirty.5f0c2a91d3e7    a commit with changes
//	v0.7.0-devel+5f0c2a91d3e7                                no Git information
func Version() string { return version() }

var version = sync.OnceValue(func() string {
	var fromGo string
	if info, ok := debug.ReadBuildInfo(); ok {
		fromGo = info.Main.Version
	}
	return numbered(fromGo, fingerprint)
})

// pseudoVersion matches what Go derives for a commit without a tag: the number that follows the last tag, or 0.0.0,
// and then the time and the hash.
var pseudoVersion = regexp.MustCompile(`^v(\d+)\.(\d+)\.\d+-(?:.+\.)?(\d{14}-[0-9a-f]{12}.*)$`)

// numbered turns the version from Go into that of Version. A commit after a tag of this release keeps Go's number, so
// that it sorts above the tag.
func numbered(fromGo string, fingerprint func() string) string {
	release := fmt.Sprintf("v%d.%d.0-", major, minor)
	if fromGo == "" || fromGo == "(devel)" {
		return release + "devel+" + fingerprint()
	}
	if strings.HasSuffix(fromGo, "+dirty") {
		fromGo += "." + fingerprint()
	}
	if m := pseudoVersion.FindStringSubmatch(fromGo); m != nil {
		tagMajor, _ := strconv.Atoi(m[1])
		tagMinor, _ := strconv.Atoi(m[2])
		if slices.Compare([]int{tagMajor, tagMinor}, []int{major, minor}) < 0 {
			return release + m[3]
		}
	}
	return fromGo
}

// buildID matches the id that Go's linker writes near the start of an executable. It ends with a hash of the content.
var buildID = regexp.MustCompile(`[\w-]{20}(/[\w-]{20}){3}`)

// fingerprint returns a short hash of the running executable. It hashes only the build id if that exists, because
// reading the complete file would slow down every vtopctl command.
func fingerprint() string {
	file, err := openExecutable()
	if err != nil {
		return "unknown"
	}
	defer func() { _ = file.Close() }()
	head := make([]byte, 32<<10)
	n, _ := io.ReadFull(file, head) // a shorter file is fine, and other errors recur below
	hash := sha256.New()
	if id := buildID.Find(head[:n]); id != nil {
		hash.Write(id)
	} else if _, err := io.Copy(hash, io.NewSectionReader(file, 0, 1<<62)); err != nil {
		return "unknown"
	}
	return fmt.Sprintf("%.6x", hash.Sum(nil))
}

func openExecutable() (*os.File, error) {
	path, err := os.Executable()
	if err != nil { // such as in a chroot without /proc
		if path, err = exec.LookPath(os.Args[0]); err != nil {
			return nil, err
		}
	}
	return os.Open(path)
}
