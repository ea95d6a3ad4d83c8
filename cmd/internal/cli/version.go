package cli

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
)

// Version returns one word that identifies this build. It is the version that Go derived from a tag or a commit. If no
// commit describes the source, it ends with a fingerprint of the executable:
//
//	v1.2.0                                                   a tag
//	v0.0.0-20260102150405-617dbfb01234                       another commit
//	v0.0.0-20260102150405-617dbfb01234+dirty.5f0c2a91d3e7    a commit with changes
//	v0.0.0-devel+5f0c2a91d3e7                                no Git information
func Version() string { return version() }

var version = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	switch {
	case !ok || info.Main.Version == "" || info.Main.Version == "(devel)":
		return "v0.0.0-devel+" + fingerprint()
	case strings.HasSuffix(info.Main.Version, "+dirty"):
		return info.Main.Version + "." + fingerprint()
	}
	return info.Main.Version
})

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
