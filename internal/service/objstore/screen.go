package objstore

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"path"
	"regexp"
	"strings"

	"github.com/vtop-log/vtop/internal/base/waiting"
)

// A proxy, a load balancer or a firewall can answer in the store's place, with any status. The library would take their
// 404 for a missing object, their 200 for a deletion, and their page for an empty list.

// screenedBytes is the part of a body that is examined. It has room for 1,000 lifecycle rules.
const screenedBytes = 1 << 20

var errForeign = errors.New("the answer is not from the store")

// answer is what the screen has seen of a response.
type answer struct {
	status int
	header http.Header
	// body is the beginning of the body. It is empty for an object.
	body []byte
	// refusal is set if the body is an error document of S3.
	refusal *refusal
	// foreign says that the response is not one that S3 gives to the request.
	foreign bool
}

// refusal is the error document of S3. Only Google's has Details.
type refusal struct {
	XMLName                             xml.Name `xml:"Error"`
	Code, Message, Details, Key, Region string
}

// answerKey is the context key of the *answer that the screen fills.
type answerKey struct{}

// screen is an http.RoundTripper that records each answer, and fails on a foreign one.
type screen struct{ network http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (s screen) RoundTrip(req *http.Request) (*http.Response, error) {
	seen := req.Context().Value(answerKey{}).(*answer)
	*seen = answer{} // a list makes one request for each page
	ended := waiting.For(req.Context(), "a response from the store at "+req.URL.Host)
	resp, err := s.network.RoundTrip(req)
	ended(err == nil)
	if err != nil {
		return nil, err
	}
	a := answer{status: resp.StatusCode, header: resp.Header}
	if readsObject(req) && a.header.Get("Last-Modified") != "" &&
		(a.status == http.StatusOK || a.status == http.StatusPartialContent) {
		*seen = a // objectReader checks the rest
		return resp, nil
	}
	if a.body, err = io.ReadAll(io.LimitReader(resp.Body, screenedBytes)); err == nil {
		a.judge(req)
		*seen = a
	}
	if err == nil && (a.foreign || a.refusal != nil && a.status < http.StatusMultipleChoices) {
		err = errForeign
	}
	if err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(a.body), resp.Body), resp.Body}
	return resp, nil
}

func readsObject(req *http.Request) bool {
	return req.Method == http.MethodGet && req.URL.RawQuery == ""
}

// judge sets refusal and foreign, for any response but that with an object.
func (a *answer) judge(req *http.Request) {
	root, blank := rootOf(a.body), len(bytes.TrimSpace(a.body)) == 0
	var doc refusal
	switch {
	case root == "Error" && xmlDecoder(a.body).Decode(&doc) == nil && doc.Code != "":
		// A proxy can fetch its own error page from a bucket.
		a.foreign = doc.Code == "NoSuchKey" &&
			(a.status != http.StatusNotFound || doc.Key != "" && path.Base(doc.Key) != path.Base(req.URL.Path))
		if !a.foreign {
			a.refusal = &doc
		}
	case a.status == http.StatusRequestedRangeNotSatisfiable:
		a.foreign = a.header.Get("X-Amz-Request-Id") == ""
	case req.Method == http.MethodDelete:
		a.foreign = a.status != http.StatusNoContent
	case a.status != http.StatusOK, readsObject(req):
		a.foreign = true
	case req.Method == http.MethodPut:
		a.foreign = !blank && (root == "" || strings.EqualFold(root, "html")) // bucket.put checks the rest
	case req.URL.Query().Has("lifecycle"):
		a.foreign = root != "LifecycleConfiguration"
	case req.URL.Query().Has("list-type"):
		a.foreign = !strings.HasPrefix(root, "ListBucket") && !strings.HasPrefix(root, "ListObjects")
	}
}

// objectTag matches the ETag that S3 gives to an object. Web servers have other forms.
var objectTag = regexp.MustCompile(`^[[:xdigit:]]{32}(-\d+)?$`)

func etagOf(h http.Header) string { return strings.Trim(strings.TrimPrefix(h.Get("ETag"), "W/"), `"`) }

// describesObject reports whether a header is that of a store's object. If not, only a list can show that it is.
func describesObject(h http.Header) bool {
	return objectTag.MatchString(etagOf(h)) || etagOf(h) != "" && h.Get("X-Amz-Request-Id") != ""
}

// beyondEnd reports whether the store has answered that a range begins after the end of the object.
func (a *answer) beyondEnd() bool {
	return a.status == http.StatusRequestedRangeNotSatisfiable && !a.foreign
}

// rootOf returns the name of the first element of an XML document, or "".
func rootOf(body []byte) string {
	for d := xmlDecoder(body); ; {
		token, err := d.Token()
		if start, ok := token.(xml.StartElement); ok || err != nil {
			return start.Name.Local
		}
	}
}

// xmlDecoder accepts any declared encoding, because names and codes are ASCII.
func xmlDecoder(body []byte) *xml.Decoder {
	d := xml.NewDecoder(bytes.NewReader(body))
	d.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil }
	return d
}
