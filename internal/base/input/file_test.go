package input

import (
	"bufio"
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

func wide(order binary.AppendByteOrder, text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

// saved returns text as editors and shells save it.
func saved(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"as it is": text, "with a mark": "\ufeff" + text, "by Notepad": "\ufeff" + crlf,
		"by PowerShell": wide(binary.LittleEndian, "\ufeff"+crlf), "big-endian": wide(binary.BigEndian, "\ufeff"+text),
		"with CR": strings.ReplaceAll(text, "\n", "\r"),
	}
}

func write(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReadText_AsPeopleSaveIt(t *testing.T) {
	const text = "pässword 🙂 \nsecond line\n"
	for how, data := range saved(text) {
		if got, err := ReadText(write(t, data)); err != nil || string(got) != text {
			t.Errorf("%s: got %q, %v", how, got, err)
		}
	}
	if _, err := ReadText("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
		t.Errorf("an endless file: %v", err)
	}
}

func TestReadText_RefusesAZeroByte(t *testing.T) {
	for how, data := range map[string]string{
		"UTF-16 without a mark":             wide(binary.LittleEndian, "hunter2\r\n"),
		"big-endian UTF-16 without a mark":  wide(binary.BigEndian, "hunter2"),
		"UTF-32":                            "\xff\xfe\x00\x00p\x00\x00\x00w\x00\x00\x00",
		"big-endian UTF-32":                 "\x00\x00\xfe\xff\x00\x00\x00p\x00\x00\x00w",
		"UTF-16 that was appended to UTF-8": "hunter2\n" + wide(binary.LittleEndian, "more"),
		"a binary file":                     "\x1f\x8b\x08\x00hunter2",
	} {
		path := write(t, data)
		for _, read := range []func(string) ([]byte, error){ReadText, ReadKey, ReadCertificates} {
			got, err := read(path)
			if err == nil || got != nil || strings.Contains(err.Error(), "hunter2") {
				t.Fatalf("%s: got %q, %v", how, got, err)
			}
			for _, want := range []string{path, "zero byte", "save it as UTF-8"} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%s: got %v, want %q", how, err, want)
				}
			}
		}
	}
}

// inPieces returns readers that deliver data in one piece, and byte by byte.
func inPieces(data string) []io.Reader {
	return []io.Reader{strings.NewReader(data), iotest.OneByteReader(strings.NewReader(data))}
}

func TestNewTextReader_ActsOnlyOnAMark(t *testing.T) {
	const binaryData = "\xff\x00\xc3\ufffd\r\n\xff\xfe"
	text := strings.Repeat("\npässword 🙂 \u0a0a\r\n", 1000)
	for how, c := range map[string]struct{ data, want string }{
		"nothing":                       {"", ""},
		"text":                          {text, text},
		"binary data":                   {binaryData, binaryData},
		"a part of a mark":              {"\xef\xbb", "\xef\xbb"},
		"a mark after an empty line":    {"\n\xff\xfea\x00", "\n\xff\xfea\x00"},
		"invalid bytes after a mark":    {"\ufeff" + binaryData, binaryData},
		"UTF-16":                        {wide(binary.LittleEndian, "\ufeff"+text), text},
		"big-endian UTF-16":             {wide(binary.BigEndian, "\ufeff"+text), text},
		"UTF-16 that has only its mark": {"\xff\xfe", ""},
	} {
		for _, from := range inPieces(c.data) {
			if got, err := io.ReadAll(NewTextReader(from)); err != nil || string(got) != c.want {
				t.Errorf("%s: got %.40q, %v", how, got, err)
			}
		}
	}
}

func TestNewTextReader_RefusesWhatOnlyBeginsLikeUTF16(t *testing.T) {
	for how, data := range map[string]string{
		"an odd length":         "\xff\xfe\x01\x02\x03",
		"half a surrogate pair": "\xfe\xff\xd8\x00\x00a\x00\n",
		"zero bytes":            "\xff\xfea\x00\x00\x00\n\x00",
		"UTF-32":                "\xff\xfe\x00\x00a\x00\x00\x00\n\x00\x00\x00",
	} {
		for _, from := range inPieces(data) {
			got, err := io.ReadAll(NewTextReader(from))
			if !errors.Is(err, errNotUTF16) || bytes.Contains(got, []byte("\n")) {
				t.Errorf("%s: got %q, %v", how, got, err)
			}
		}
	}
}

// pendingInput is an input that has no further line yet.
type pendingInput struct{ t *testing.T }

func (p pendingInput) Read([]byte) (int, error) {
	p.t.Error("it has waited for more input")
	return 0, io.EOF
}

func TestNewTextReader_DoesNotWaitAfterALine(t *testing.T) {
	for data, want := range map[string]string{"\n": "\n", "a\n": "a\n", "\xff\n": "\xff\n", "\x00\n": "\x00\n",
		"ab\n": "ab\n", "\ufeff\n": "\n", "\xff\xfe\n\x00": "\n"} {
		for _, from := range inPieces(data) {
			got, err := bufio.NewReader(NewTextReader(io.MultiReader(from, pendingInput{t}))).ReadString('\n')
			if err != nil || got != want {
				t.Errorf("%q: got %q, %v", data, got, err)
			}
		}
	}
}

func TestReadText_NeverShowsASecretInPlaceOfAName(t *testing.T) {
	_, key := newPair(t)
	for name, secret := range map[string]bool{
		"q83vEjRWeJCrze8SNFZ4kKvN7xI0/niQq83vEjRWeJA=": true,
		"Secret/Key0Of+Forty0Letters0From0AnS3Sto":     true,
		"[default]\nAWS_SECRET_ACCESS_KEY = short":     true,
		block("PRIVATE KEY", key):                      true,
		"credentials":                                  false,
		"/nonexistent/vtop/secrets/of/this/stores":     false,
		"secrets/aws_secret_access_key":                false,
	} {
		_, err := ReadText(name)
		if !errors.Is(err, os.ErrNotExist) || strings.Contains(err.Error(), name) == secret {
			t.Errorf("%q is a secret: %t; got %v", name, secret, err)
		}
	}
}

func TestPath_KeepsANameThatExists(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("HOME", "/home/ann")
	if err := os.Mkdir("data ", 0o700); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{"data ": "data ", "other\r": "other", "“a b”": "a b", "~/x": "/home/ann/x"} {
		if got := Path(text); got != want {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func block(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func newPair(t testing.TB) (cert, key []byte) {
	public, private, _ := ed25519.GenerateKey(nil)
	cert, certErr := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	return cert, key
}

func TestReadKeyPair_AsPeopleSaveIt(t *testing.T) {
	cert, key := newPair(t)
	both := block("CERTIFICATE", cert) + block("PRIVATE KEY", key)
	forms := saved(both)
	forms["indented"] = "  " + strings.ReplaceAll(both, "\n", " \n  ")
	forms["from a web page"] = strings.ReplaceAll(both, " ", "\u00a0")
	forms["from a variable"] = strings.ReplaceAll(both, "\n", `\n`)
	forms["joined with marks"] = "\ufeff" + block("PRIVATE KEY", key) + "\ufeff" + block("CERTIFICATE", cert)
	forms["joined without a line break"] = strings.TrimSpace(block("CERTIFICATE", cert)) + block("PRIVATE KEY", key)
	forms["with OpenSSL's comments"] = "Bag Attributes\n    friendlyName: a\n" + both
	for how, data := range forms {
		path := write(t, data)
		pair, err := ReadKeyPair(path, path)
		if _, caErr := ReadAuthorities(path); err != nil || caErr != nil || !bytes.Equal(pair.Certificate[0], cert) {
			t.Errorf("%s: %v, %v", how, err, caErr)
		}
	}
}

func TestReadKeyPair_NamesTheCauseAndTheRemedy(t *testing.T) {
	certDER, keyDER := newPair(t)
	_, otherKey := newPair(t)
	cert, key := block("CERTIFICATE", certDER), block("PRIVATE KEY", keyDER)
	legacy := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: keyDER,
		Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00"}})
	for _, c := range []struct{ cert, key, want string }{
		{cert, block("ENCRYPTED PRIVATE KEY", keyDER), "passphrase; remove that with 'openssl pkey -in"},
		{cert, string(legacy), "passphrase"},
		{string(certDER), key, "DER format, not PEM; convert it with 'openssl x509 -inform DER"},
		{cert, string(keyDER), "openssl pkey -inform DER"},
		{"\x30\x05\x02\x01\x03\x30\x00", key, "openssl pkcs12"},
		{"\xfe\xed\xfe\xed\x00\x00\x00\x02", key, "Java keystore"},
		{key, cert, "swapped"},
		{block("CERTIFICATE REQUEST", certDER), key, "certificate request"},
		{cert, block("OPENSSH PRIVATE KEY", keyDER), "SSH key"},
		{base64.StdEncoding.EncodeToString([]byte(cert)), key, "base64 -d"},
		{"\n", key, "empty"},
		{cert + cert[:100], key, "damaged or incomplete"},
		{cert, block("PRIVATE KEY", otherKey), "does not match"},
	} {
		_, err := ReadKeyPair(write(t, c.cert), write(t, c.key))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), key[30:60]) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func FuzzFiles(f *testing.F) {
	cert, _ := newPair(f)
	f.Add(cert)
	for _, data := range saved(block("CERTIFICATE", cert)) {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, _ := Text("file", data)
		if bytes.ContainsAny(text, "\r\x00") || bytes.HasPrefix(text, []byte("\ufeff")) {
			t.Errorf("%q becomes %q", data, text)
		}
		if blocks, err := pemBlocks(text); err == nil && whyUnusable("file", data, blocks) == "" {
			t.Errorf("%q is not explained", data)
		}
	})
}
