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

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// MaxFile is the size of the largest file that ReadText reads. It ends the read of a wrong file, such as /dev/zero.
const MaxFile = 16 << 20

const utf8Mark = "\xef\xbb\xbf"

// marks are the byte order marks of the wide encodings. That of UTF-32 starts like that of UTF-16, so it comes first.
var marks = []struct {
	prefix   string
	encoding encoding.Encoding
}{
	{"\xff\xfe\x00\x00", utf32.UTF32(utf32.LittleEndian, utf32.UseBOM)},
	{"\x00\x00\xfe\xff", utf32.UTF32(utf32.BigEndian, utf32.UseBOM)},
	{"\xff\xfe", unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)},
	{"\xfe\xff", unicode.UTF16(unicode.BigEndian, unicode.UseBOM)},
}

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
	return Text(data), err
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
// UTF-16, which Windows PowerShell writes. It leaves bytes that are not valid UTF-8 as they are.
func Text(data []byte) []byte {
	wide := markedEncoding(data)
	if wide == nil {
		wide = unmarkedEncoding(data)
	}
	if wide != nil {
		if decoded, err := wide.NewDecoder().Bytes(data); err == nil {
			data = decoded
		}
	}
	data = bytes.TrimLeft(data, utf8Mark)
	// Files that were joined with cat have a mark at the start of a line.
	for _, lineEnd := range []string{"\r\r\n", "\r\n", "\r", "\n" + utf8Mark} {
		data = bytes.ReplaceAll(data, []byte(lineEnd), []byte("\n"))
	}
	return data
}

func markedEncoding(data []byte) encoding.Encoding {
	for _, m := range marks {
		if bytes.HasPrefix(data, []byte(m.prefix)) {
			return m.encoding
		}
	}
	return nil
}

// unmarkedEncoding recognizes UTF-16 without a mark by the zero byte in each Latin letter. Other text has none.
func unmarkedEncoding(data []byte) encoding.Encoding {
	var zeros [2]int
	for i, b := range data {
		if b == 0 {
			zeros[i%2]++
		}
	}
	switch {
	case len(data)%2 != 0:
	case zeros[1] > len(data)/4 && zeros[0] < zeros[1]/4+1:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case zeros[0] > len(data)/4 && zeros[1] < zeros[0]/4+1:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	}
	return nil
}

// NewTextReader is Text for a stream of any length. It only acts on a byte order mark: it drops the mark and converts
// UTF-16 and UTF-32. Line ends stay as they are. It waits for the first byte of r.
func NewTextReader(r io.Reader) io.Reader {
	buffered := bufio.NewReader(r)
	first, err := buffered.Peek(1)
	if err != nil {
		return failedReader{err}
	}
	if first[0] != 0 && first[0] < utf8Mark[0] {
		return buffered // don't wait for more of a line that is being typed
	}
	head, _ := buffered.Peek(4) // a shorter stream has a shorter head
	if wide := markedEncoding(head); wide != nil {
		return &losslessReader{from: wide.NewDecoder().Reader(buffered)}
	}
	if bytes.HasPrefix(head, []byte(utf8Mark)) {
		_, _ = buffered.Discard(len(utf8Mark)) // these bytes are buffered
	}
	return buffered
}

type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

var errNotText = errors.New("the input begins with a byte order mark of UTF-16 or UTF-32, but is not such text: " +
	"if it is binary, add --format raw or --delimiter")

// losslessReader fails at the first character that a decoder has replaced.
type losslessReader struct {
	from io.Reader
	tail []byte // the end of the last read, which may be a part of such a character
}

func (r *losslessReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if r.tail = append(r.tail, p[:n]...); bytes.Contains(r.tail, []byte("\uFFFD")) {
		return 0, errNotText
	}
	r.tail = append(r.tail[:0], r.tail[max(len(r.tail)-2, 0):]...)
	return n, err
}
