package objstore

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// Encryption is the encryption that a bucket is asked for. The zero value leaves it to the bucket's default. It
// implements encrypt.ServerSide.
type Encryption struct{ algorithm, key string }

// algorithms has the values of the header, by the names that AWS's documentation uses, in lower case.
var algorithms = map[string]string{
	"": "", "aes256": "AES256", "sse-s3": "AES256", "aws:kms": "aws:kms", "sse-kms": "aws:kms",
	"aws:kms:dsse": "aws:kms:dsse", "dsse-kms": "aws:kms:dsse",
}

// ParseEncryption reads the name of an algorithm, and that of a key in KMS. Both may be empty. A key alone selects
// aws:kms.
func ParseEncryption(algorithm, key string) (Encryption, error) {
	value, known := algorithms[strings.ToLower(algorithm)]
	switch {
	case !known:
		return Encryption{}, fmt.Errorf("unknown encryption %q: want AES256, aws:kms or aws:kms:dsse", algorithm)
	case key == "":
	case value == "AES256":
		return Encryption{}, errors.New("AES256 uses no key in KMS: leave out --store-kms-key, or choose aws:kms")
	case strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }):
		return Encryption{}, fmt.Errorf("invalid --store-kms-key %q: want the ARN, the id or the alias of a key", key)
	case value == "":
		value = "aws:kms"
	}
	return Encryption{value, key}, nil
}

// Type implements encrypt.ServerSide.
func (e Encryption) Type() encrypt.Type {
	if strings.HasPrefix(e.algorithm, "aws:kms") {
		return encrypt.KMS
	}
	return encrypt.S3
}

// Marshal implements encrypt.ServerSide.
func (e Encryption) Marshal(h http.Header) {
	if e.algorithm != "" {
		h.Set(encrypt.SseGenericHeader, e.algorithm)
	}
	if e.key != "" {
		h.Set(encrypt.SseKmsKeyID, e.key)
	}
}
