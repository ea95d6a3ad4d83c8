package input

import (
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
		"UTF-16 without a mark": wide(binary.LittleEndian, text), "with CR": strings.ReplaceAll(text, "\n", "\r"),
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
		got, err := io.ReadAll(NewTextReader(strings.NewReader(data)))
		if how != "UTF-16 without a mark" && (err != nil || string(Text(got)) != text || got[0] != 'p') {
			t.Errorf("%s, as a stream: got %q, %v", how, got, err)
		}
	}
	if _, err := ReadText("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
		t.Errorf("an endless file: %v", err)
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
		if text := Text(data); bytes.ContainsRune(text, '\r') || bytes.HasPrefix(text, []byte(utf8Mark)) {
			t.Errorf("%q becomes %q", data, text)
		}
		if blocks, err := pemBlocks(data); err == nil && whyUnusable("file", data, blocks) == "" {
			t.Errorf("%q is not explained", data)
		}
	})
}
