package console

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// maxReads limits the searches, tails and downloads in progress. Each holds one response of each leader.
	maxReads = 16
	// shownRecords is the number of records that a search finds, and keptRows the number that a page keeps.
	shownRecords = 100
	keptRows     = 500
	keptNotes    = 5
	// sendEvery is the time between two messages of a stream, and writeTime how long a browser may take to accept one.
	sendEvery = 200 * time.Millisecond
	writeTime = 30 * time.Second
)

// parseSearch reads the form of the records page. Without a start, it selects the newest records.
func parseSearch(params url.Values, now time.Time) (q records.Query, _ error) {
	r, err := rangeOf(params)
	if err != nil {
		return q, err
	}
	q = records.Query{Topic: r.Topic, Range: r.Range, Follow: params.Get("follow") != "",
		Committed: params.Get("uncommitted") == "", Shown: true}
	if err = q.Filter.TypeText(params.Get("text"), params.Get("anycase") != ""); err != nil {
		return q, invalid("text: %v", err)
	}
	if _, err := parseFilter(params); err != nil {
		return q, err
	}
	if key := params.Get("key"); key != "" {
		q.Filter.TypeKey(key)
	}
	if text := params.Get("header"); input.Clean(text) != "" {
		h, _, err := records.ParseHeader(text)
		if err != nil {
			return q, invalidField(err)
		}
		q.Filter.TypeHeader(h)
	}
	switch from := input.Clean(params.Get("from")); {
	case from == "":
		q.Last = shownRecords
	default:
		if !q.Follow && q.Range == records.AnyRange {
			q.First = shownRecords
		} else if !q.Follow {
			q.Limit = shownRecords
		}
		if q.From, err = records.ParsePosition("from", withZone(from), now); err != nil {
			return q, invalidField(err)
		}
	}
	if !q.Follow {
		q.Page, err = parsePage(params.Get("page"))
	}
	return q, err
}

// pageText is the parameter of a later page: an offset for each range. With the most ranges that a topic can have, it
// still fits into the header of a request.
func pageText(offsets []int64) string {
	words := make([]string, len(offsets))
	for i, offset := range offsets {
		words[i] = strconv.FormatInt(offset, 10)
	}
	return strings.Join(words, ".")
}

func parsePage(text string) (offsets []int64, _ error) {
	if text == "" {
		return nil, nil
	}
	for word := range strings.SplitSeq(text, ".") {
		offset, err := strconv.ParseUint(word, 10, 63)
		if err != nil {
			return nil, invalid("the address has an invalid page: search again")
		}
		offsets = append(offsets, int64(offset))
	}
	return offsets, nil
}

// whyNoMatch names the spaces and quotes of a search, which are often pasted by accident.
func whyNoMatch(params url.Values, f records.Filter) (notes []string) {
	check := func(what, text string) {
		if text != strings.Trim(input.Trim(text), `"'`) {
			notes = append(notes, fmt.Sprintf("The %s %q is compared exactly, with its spaces and quotes.", what, text))
		}
	}
	check("key", params.Get("key"))
	check("text", params.Get("text"))
	for _, h := range f.Headers {
		check("header's value", string(h.Value))
	}
	return notes
}

// invalidField converts an error about a flag to one about the field of the same name.
func invalidField(err error) error { return invalid("%s", strings.TrimPrefix(err.Error(), "--")) }

// withZone makes a time as the pages show it valid for vtopctl, which wants the zone. Other texts stay as they are.
func withZone(text string) string {
	for _, layout := range []string{time.DateTime, "2006-01-02 15:04"} { // the first also reads a fraction of a second
		if t, err := time.Parse(layout, input.Clean(text)); err == nil {
			return t.Format(time.RFC3339Nano)
		}
	}
	return text
}

// searchPage has no records: its script gets them from Stream.
type searchPage struct {
	Form             url.Values
	Topic            string
	Problem          *adminapi.Error
	Stream, Download string
	// NewestFirst puts each record above the earlier ones.
	NewestFirst bool
	HasRegistry bool
}

// recordPages serves the pages, the streams and the downloads that show records.
type recordPages struct {
	client   *kafkaClient
	renderer *renderer
}

func (rp recordPages) newSearchPage(s *source, params url.Values) searchPage {
	q, err := parseSearch(params, time.Now())
	all := maps.Clone(params)
	if all.Del("page"); s.identity.clusterName().ID != "" {
		all.Set("cluster", s.identity.clusterName().ID)
	}
	return searchPage{Form: params, Topic: params.Get("topic"), Problem: problemOf(err),
		NewestFirst: q.Limit == 0 && q.First == 0, HasRegistry: rp.client.newDecoder != nil,
		Stream: "/records/stream?" + params.Encode(), Download: "/records/download?" + all.Encode()}
}

func (rp recordPages) search(s *source, r *http.Request) (searchPage, error) {
	_, err := required(r, "topic")
	return rp.newSearchPage(s, r.URL.Query()), err
}
