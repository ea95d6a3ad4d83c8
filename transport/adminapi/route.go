package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"
)

const (
	// maxBody bounds a request body in bytes.
	maxBody = 1 << 20
	// maxCallTime bounds one call.
	maxCallTime = time.Minute
)

// Route is one call of the admin API. The server answers it with the function given to Handle, and clients make it with
// Call.
//
// Fields of Req with the tag `path` or `query` are sent in the URL; a query parameter that is the zero value is left
// out. If Req has other fields, they are sent as a JSON body. If Req has a method check, the server refuses requests
// for which it returns an error.
//
// Every method but GET is a change, and is audited. Its Req must have a method in changes.go.
type Route[Req, Resp any] struct {
	Method, Path string
	Callers      Callers
}

// None is the request or response of a call that has none.
type None struct{}

// Handle registers the handler for the call. Create errors with Errorf; other errors are sent as CodeInternal.
func (r Route[Req, Resp]) Handle(s *Server, answer func(context.Context, Req) (Resp, error)) {
	handle(s, r.Method, r.Path, r.Callers, func(w http.ResponseWriter, httpReq *http.Request, req Req, done func(error)) {
		ctx, cancel := context.WithTimeout(httpReq.Context(), maxCallTime)
		defer cancel()
		out, err := answer(ctx, req)
		if partial, ok := any(out).(interface{ incomplete() error }); ok && err == nil {
			done(partial.incomplete())
		} else {
			done(err)
		}
		if err != nil {
			writeError(w, err)
			return
		}
		if v := reflect.ValueOf(out); v.Kind() == reflect.Slice && v.IsNil() {
			writeJSON(w, http.StatusOK, []None{}) // an empty list, not null
			return
		}
		writeJSON(w, http.StatusOK, out)
	})
}

// Page is a path of the admin port that is not a JSON call. It changes nothing. If the path ends with a slash, it
// includes the paths below it.
type Page struct {
	Path    string
	Callers Callers
}

// Handle registers the handler for the page.
func (p Page) Handle(s *Server, h http.Handler) {
	s.register(Call{"", p.Path, p.Callers}, pathOf, h.ServeHTTP)
}

// Get returns the content of the page.
func (p Page) Get(ctx context.Context, c *Client) ([]byte, error) {
	body, err := c.send(ctx, http.MethodGet, p.Path, None{})
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	return c.read(body)
}

// Call makes the call.
func (r Route[Req, Resp]) Call(ctx context.Context, c *Client, req Req) (out Resp, err error) {
	ctx, cancel := context.WithTimeout(ctx, maxCallTime+5*time.Second)
	defer cancel()
	body, err := c.send(ctx, r.Method, r.Path, req)
	if err != nil {
		return out, err
	}
	defer func() { _ = body.Close() }()
	data, err := c.read(body)
	if err != nil {
		return out, err
	}
	if err := json.Unmarshal(data, &out); err != nil {
		return out, Errorf(CodeInternal, "can't decode the response from %s: %v", c.base, err).
			WithHint("is it the admin port of a vtopd of the same version?")
	}
	return out, nil
}

// urlFields calls f for each field of a request that is sent in the URL, and reports whether there are others, which
// are sent as the body.
func urlFields(req reflect.Value, f func(field reflect.Value, path, query string) error) (body bool, err error) {
	for _, field := range reflect.VisibleFields(req.Type()) {
		path, query := field.Tag.Get("path"), field.Tag.Get("query")
		switch {
		case field.Anonymous:
		case path == "" && query == "":
			body = true
		default:
			err = errors.Join(err, f(req.FieldByIndex(field.Index), path, query))
		}
	}
	return body, err
}

// address returns the path of a call with its parameters, and whether the request has a body.
func address(path string, req any) (target string, body bool) {
	params := url.Values{}
	body, _ = urlFields(reflect.ValueOf(req), func(field reflect.Value, name, query string) error {
		text := fmt.Sprint(field.Interface())
		if name != "" {
			path = strings.Replace(path, "{"+name+"}", url.PathEscape(text), 1)
		} else if !field.IsZero() {
			params.Set(query, text)
		}
		return nil
	})
	if len(params) > 0 {
		path += "?" + params.Encode()
	}
	return path, body
}

// decode reads a request, and refuses one that does not pass its own checks. It returns the fields in the body of a
// change.
func decode[Req any](r *http.Request, req *Req) (fields sent, _ error) {
	if preset, ok := any(req).(interface{ setDefaults() }); ok {
		preset.setDefaults()
	}
	params := r.URL.Query()
	body, err := urlFields(reflect.ValueOf(req).Elem(), func(field reflect.Value, path, query string) error {
		if path != "" {
			return setField(field, path, r.PathValue(path))
		}
		return setField(field, query, params.Get(query))
	})
	var text []byte
	if err == nil && body {
		text, err = decodeBody(r, req)
	} else if r.Method != http.MethodGet {
		text, _ = io.ReadAll(io.LimitReader(r.Body, maxBody)) // only checkUnread looks at it
	}
	if err == nil && r.Method != http.MethodGet {
		fields, err = checkUnread(r.URL.RawQuery, req, text)
	}
	if checked, ok := any(req).(interface{ check() error }); ok && err == nil {
		err = checked.check()
	}
	if checked, ok := any(req).(interface{ checkSent(sent) error }); ok && err == nil {
		err = checked.checkSent(fields)
	}
	return fields, err
}

// setField reads a parameter of the URL. None of the numbers sent there are negative.
func setField(field reflect.Value, name, text string) (err error) {
	want := "a number from 0"
	switch {
	case text == "" && field.Kind() != reflect.String: // left out
	case field.CanInt():
		var n uint64
		n, err = strconv.ParseUint(text, 10, field.Type().Bits()-1)
		field.SetInt(int64(n))
	case field.CanUint():
		var n uint64
		n, err = strconv.ParseUint(text, 10, field.Type().Bits())
		field.SetUint(n)
	case field.Kind() == reflect.Bool:
		var b bool
		want = "true or false"
		b, err = strconv.ParseBool(text)
		field.SetBool(b)
	default:
		field.SetString(text)
	}
	if err != nil {
		return Errorf(CodeInvalid, "%s %q: want %s", name, text, want)
	}
	return nil
}

func decodeBody(r *http.Request, into any) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		return nil, Errorf(CodeInvalid, "request body: %v", err)
	}
	if len(body) > maxBody {
		return nil, Errorf(CodeInvalid, "request body is above %d bytes", maxBody)
	}
	if err := json.Unmarshal(body, into); err != nil {
		return nil, Errorf(CodeInvalid, "request body: %v", err)
	}
	return body, nil
}
