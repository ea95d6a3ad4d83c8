package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/vtop-log/vtop/internal/base/input"
)

// Location is a parsed store URL. It contains no secret.
type Location struct {
	text string
	// dir is set for a directory, and the other fields for a bucket. prefix is empty, or ends with a slash. region is
	// empty and defaultEndpoint is true unless the URL has those parameters.
	dir                    string
	bucket, prefix, region string
	endpoint               *url.URL
	defaultEndpoint        bool
}

// String returns a text that Parse reads as the same location, from any working directory.
func (at Location) String() string { return at.text }

const defaultRegion = "us-east-1"

var (
	errForm    = errors.New("want a directory, or s3://BUCKET/PREFIX?endpoint=https://HOST&region=REGION")
	hasScheme  = regexp.MustCompile(`^[^/]*:`)
	regionName = regexp.MustCompile(`^[\w-]+$`)
)

// Parse reads a store URL or the name of a directory. Its errors omit the parts that may be a misplaced secret.
func Parse(text string) (Location, error) {
	text = input.Clean(text)
	if dir := strings.TrimPrefix(text, "file://"); dir != "" && !hasScheme.MatchString(dir) {
		if !filepath.IsAbs(dir) { // Path looks at the disk, and a network volume may hang
			dir = input.Path(dir)
		}
		dir, err := filepath.Abs(dir)
		return Location{text: dir, dir: dir}, err
	}
	if strings.Contains(text, "@") || strings.Contains(text, "%40") {
		return Location{}, errors.New("the store's URL must not contain credentials: use --store-credentials")
	}
	at, err := parseBucket(text)
	if err != nil {
		return Location{}, fmt.Errorf("invalid store %q: %w", text[:strings.IndexAny(text+"?", "?&#")], err)
	}
	return at, nil
}

func parseBucket(text string) (Location, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "s3" || u.Host == "" || u.Port() != "" || u.Fragment != "" ||
		strings.Contains(u.Path, "&") {
		return Location{}, errForm
	}
	if err := s3utils.CheckValidBucketName(u.Host); err != nil {
		return Location{}, fmt.Errorf("%w: %w", err, errForm)
	}
	query, err := url.ParseQuery(u.RawQuery)
	for name, values := range query {
		if name != "endpoint" && name != "region" || len(values) > 1 || values[0] == "" {
			err = errForm // an empty endpoint is probably an unset variable, and must not mean AWS
		}
	}
	if err != nil {
		return Location{}, fmt.Errorf("a parameter is unknown, repeated or empty: %w", errForm)
	}
	at := Location{text: text, bucket: u.Host, region: query.Get("region"), defaultEndpoint: !query.Has("endpoint")}
	if at.region != "" && !regionName.MatchString(at.region) {
		return Location{}, errors.New("invalid region: want a name such as eu-west-1, and & between the parameters")
	}
	at.prefix = strings.TrimLeft(path.Clean("/"+u.Path)+"/", "/")
	aws := "s3." + cmp.Or(at.region, defaultRegion) + ".amazonaws.com"
	at.endpoint, err = parseEndpoint(cmp.Or(query.Get("endpoint"), aws))
	return at, err
}

func parseEndpoint(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" ||
		u.RawQuery != "" {
		return nil, errors.New("invalid endpoint: want https://HOST or https://HOST:PORT, and & between the parameters")
	}
	if host := u.Hostname(); u.Scheme == "http" && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil, fmt.Errorf("the endpoint %s is not loopback and has no TLS: use https", u.Host)
	}
	return u, nil
}
