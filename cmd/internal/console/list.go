package console

import (
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const pageSize = 50

// list is one page of the items that match a search.
type list[T any] struct {
	Items []T
	// From and To number the items from 1. Total counts the matches.
	From, To, Total int
	// Previous and Next are links, or empty.
	Previous, Next string
	Search         string
}

// searched returns one page of the items whose text contains the parameter q, in any case.
func searched[T any](r *http.Request, items []T, size int, text func(T) string) list[T] {
	return searchedAt(r, "page", items, size, text)
}

// searchedAt is searched for a second list on a page, whose page number is in another parameter.
func searchedAt[T any](r *http.Request, param string, items []T, size int, text func(T) string) list[T] {
	search := input.Trim(r.FormValue("q"))
	if lower := strings.ToLower(search); search != "" {
		items = slices.DeleteFunc(slices.Clone(items), func(item T) bool {
			return !strings.Contains(strings.ToLower(text(item)), lower)
		})
	}
	l := paged(r, param, items, size)
	l.Search = search
	return l
}

// paged returns the page whose number is in a parameter, or the nearest one that exists.
func paged[T any](r *http.Request, param string, items []T, size int) list[T] {
	n, _ := strconv.Atoi(r.FormValue(param))
	last := max(1, (len(items)+size-1)/size)
	n = min(max(n, 1), last)
	l := list[T]{From: (n-1)*size + 1, To: min(n*size, len(items)), Total: len(items)}
	l.Items = items[l.From-1 : l.To]
	if n > 1 {
		l.Previous = with(r, r.URL.Path, param, strconv.Itoa(n-1))
	}
	if n < last {
		l.Next = with(r, r.URL.Path, param, strconv.Itoa(n+1))
	}
	return l
}

// with returns a link to path that has the parameters of r, and another value for one of them.
func with(r *http.Request, path, param, value string) string {
	params := r.URL.Query()
	params.Set(param, value)
	return path + "?" + params.Encode()
}

// required returns a parameter that names the subject of a page.
func required(r *http.Request, param string) (string, error) {
	if value := r.FormValue(param); value != "" {
		return value, nil
	}
	return "", invalid("the address has no %s", param)
}

// number reads a number from 0 to most. An empty text means none.
func number(name, text string, none, most int64) (int64, error) {
	if input.Clean(text) == "" {
		return none, nil
	}
	n, err := input.Int(text)
	if err != nil || n < 0 || n > most {
		return 0, invalid("%s %q: want a number from 0 to %d", name, text, most)
	}
	return n, nil
}

// rangeOf reads the parameters topic and range. Without the second, the range is adminapi.AllRanges.
func rangeOf(params url.Values) (adminapi.RangeRequest, error) {
	topic := input.Clean(params.Get("topic"))
	if input.CheckTopic(topic, false) != nil {
		return adminapi.RangeRequest{}, invalid(`invalid topic %.260q: a name has 1 to 249 letters, digits, dots, dashes `+
			`and underscores, and is not "." or ".."`, topic)
	}
	index, err := number("range", strings.TrimPrefix(input.Clean(params.Get("range")), topic+"/"), adminapi.AllRanges,
		math.MaxInt32)
	return adminapi.RangeRequest{Topic: topic, Range: int32(index)}, err
}

// oneRangeOf is rangeOf for a page that needs the range.
func oneRangeOf(params url.Values) (adminapi.RangeRequest, error) {
	r, err := rangeOf(params)
	if err == nil && r.Range == adminapi.AllRanges {
		err = invalid("the address has no range")
	}
	return r, err
}
