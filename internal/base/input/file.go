package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MaxFile is the size of the largest file that ReadText reads. It ends the read of a wrong file, such as /dev/zero.
const MaxFile = 16 << 20

// ErrZeroByte is the cause if Text refuses its data. It continues a sentence that begins with the name of the data.
var ErrZeroByte = errors.New("has a zero byte, so it is UTF-16 without a byte order mark, UTF-32 or binary: " +
	"save it as UTF-8")

// Path returns the name of a file or directory. A name that exists is returned as it is, so a node finds its data even
// under an odd name. Any other name is cleaned, and "~/" is expanded, which shells omit after "--flag=".
func Path(text string) string {
	if _, err := os.Lstat(text); !errors.Is(err, fs.ErrNotExist) {
		return text
	}
	path := Clean(text)
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~/") {
		return home + path[1:]
	}
	return path
}

// ReadText returns the contents of a text file, as Text converts them.
func ReadText(path string) ([]byte, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	return Text(path, data)
}

func readFile(path string) ([]byte, error) {
	f, err := os.Open(filepath.Clean(path))
	if failed, ok := errors.AsType[*fs.PathError](err); ok && looksSecret(path) {
		return nil, fmt.Errorf("%w: want the name of a file, but the value looks like a secret, so it is not shown", failed.Err)
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, MaxFile+1))
	if len(data) > MaxFile {
		return nil, fmt.Errorf("%s is larger than %s: is it the right file?", path, FormatSize(MaxFile))
	}
	return data, err
}

var (
	// secretFile matches the contents of a file with a private key or with the keys of a bucket.
	secretFile = regexp.MustCompile(`PRIVATE KEY-----|(?i:aws_secret_access_key)\s*[=:]`)
	// base64Key matches the secret key of a bucket, and 32 bytes in base64.
	base64Key = regexp.MustCompile(`^[A-Za-z0-9+/]{40}([A-Za-z0-9+/]{3}=)?$`)
)

// looksSecret reports whether the name of a file is probably a secret that was pasted in its place.
func looksSecret(name string) bool {
	return secretFile.MatchString(name) || base64Key.MatchString(name) && name != strings.ToLower(name)
}

// Text converts text as editors and shells save it to UTF-8 with line feeds and without a byte order mark. It reads
// UTF-16 with a mark, which Windows PowerShell writes. It leaves bytes that are not valid UTF-8 as they are. An error
// has the name of the data, but never its contents.
func Text(name string, data []byte) ([]byte, error) {
	data, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), data) // these decoders never fail
	if bytes.IndexByte(data, 0) >= 0 {
		return nil, fmt.Errorf("%s %w", name, ErrZeroByte)
	}
	// Files that were joined with cat have further marks, each at the start of a line.
	data = bytes.TrimLeft(data, "\ufeff")
	for _, lineEnd := range []string{"\r\r\n", "\r\n", "\r", "\n\ufeff"} {
		data = bytes.ReplaceAll(data, []byte(lineEnd), []byte("\n"))
	}
	return data, nil
}

// NewTextReader drops the byte order mark of a stream, and converts UTF-16 that has one. All other bytes stay as they
// are. It never waits for more input after a complete line.
func NewTextReader(r io.Reader) io.Reader {
	buffered := bufio.NewReaderSize(r, 64<<10) // the library alone makes a system call for every 4 KiB
	return transform.NewReader(buffered, &streamDecoder{Transformer: unicode.BOMOverride(transform.Nop)})
}

var errNotUTF16 = errors.New("the input begins like UTF-16, but has a zero or an invalid character, as UTF-32 does: " +
	"convert it to UTF-8 with iconv, or if it is binary, add --format raw or --delimiter")

// streamDecoder is BOMOverride for records, which must be neither delayed nor damaged.
type streamDecoder struct {
	transform.Transformer
	begun, utf16 bool
}

func (d *streamDecoder) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	// BOMOverride waits for three bytes, but the first line may be shorter.
	shortLine := !d.begun && len(src) < 3 && bytes.HasSuffix(src, []byte("\n"))
	nDst, nSrc, err = d.Transformer.Transform(dst, src, atEOF || shortLine)
	if !d.begun && nSrc > 0 {
		d.begun, d.utf16 = true, bytes.HasPrefix(src, []byte("\xff\xfe")) || bytes.HasPrefix(src, []byte("\xfe\xff"))
	}
	// The decoder replaces invalid UTF-16 with U+FFFD, and reads the mark of UTF-32 as that of UTF-16 and a zero.
	if d.utf16 {
		if bad := bytes.IndexAny(dst[:nDst], "\x00\ufffd"); bad >= 0 {
			return bad, nSrc, errNotUTF16
		}
	}
	return nDst, nSrc, err
}
