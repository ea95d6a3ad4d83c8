package console

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var (
	//go:embed pages
	pages embed.FS
	//go:embed static
	static embed.FS
)

var sections = []string{"overview", "topics", "groups", "leases", "backups", "imports", "transactions", "access",
	"drills"}

// renderer writes pages. It asks source for what the layout says about the cluster.
type renderer struct {
	templates map[string]*template.Template
	source    *source
}

// parseTemplates returns each page with the layout and the parts that pages share.
func parseTemplates(mayChange bool) map[string]*template.Template {
	common := template.Must(template.New("").Funcs(template.FuncMap{
		"mayChange": func() bool { return mayChange }, "sections": func() []string { return sections },
		"link": link, "rangeLink": rangeLink, "exact": exact, "clock": clock, "count": count, "join": strings.Join,
		"size": display.Size, "seconds": display.Seconds, "usage": display.OrUnknown,
		"byteRate": display.BytesPerSecond, "recordRate": display.RecordsPerSecond, "lag": display.TotalLag,
		"inUnits": inUnits, "restoreProgress": display.RestoreProgress, "leaseState": display.LeaseState,
		"replica": func(r adminapi.Replica) string { return display.ReplicasText([]adminapi.Replica{r}) },
		"counted": phrase.Counted[int], "aclLink": aclLink,
		"ago":         func(ms int64) string { return ago(time.Duration(ms) * time.Millisecond) },
		"modeMeaning": func(mode string) string { return display.ModeMeanings[mode] },
		"progress":    func(j adminapi.Repair) string { return display.ProgressText(&j) },
		"pair":        func(a, b string) [2]string { return [2]string{a, b} },
		"colour":      func(node int) int { return node % nodeColours },
		"writable":    func(topic string) bool { return mayChange && topic != audit.Topic },
		"instant":     instant, "span": span, "upperLimit": display.UpperLimit,
		"age":    func(u *adminapi.Unfinished) string { return display.Age(u, time.Now()) },
		"heldBy": display.HeldBy, "offsetsOf": queues.OffsetsOf,
		"last": func(end int64) int64 { return end - 1 },
	}).ParseFS(pages, "pages/layout.html", "pages/parts.html"))
	files, _ := fs.Glob(pages, "pages/*.html") // fails only for a bad pattern
	out := map[string]*template.Template{}
	for _, file := range files {
		name := strings.TrimSuffix(strings.TrimPrefix(file, "pages/"), ".html")
		out[name] = template.Must(template.Must(common.Clone()).ParseFS(pages, file))
	}
	return out
}

// execute renders a template. The template escapes markup, and package plain makes control characters visible, so that
// no text can hide or reorder its neighbours.
func (re *renderer) execute(file, name string, data any) (string, error) {
	var out strings.Builder
	err := re.templates[file].ExecuteTemplate(&out, name, data)
	return plain.Lines(out.String()), err
}

func (re *renderer) render(w http.ResponseWriter, code int, section, name string, data any) {
	outage := ""
	if name != "overview" && name != "failure" { // these show the complete status
		outage = re.source.outage()
	}
	text, err := re.execute(name, "layout", struct {
		Section, Outage string
		Cluster         clusterName
		Data            any
	}{section, outage, re.source.identity.clusterName(), data})
	if err != nil {
		http.Error(w, "The page can't be rendered: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, text) // fails only if the browser has disconnected
}

// page serves the template name with the data that read returns.
func page[T any](re *renderer, section, name string, read func(*source, *http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if data, err := read(re.source, r); err != nil {
			re.fail(w, section, err)
		} else {
			re.render(w, http.StatusOK, section, name, data)
		}
	}
}

// problemOf returns the message and the hint of an error. It is nil for nil.
func problemOf(err error) *adminapi.Error {
	if err == nil {
		return nil
	}
	out := &adminapi.Error{Message: err.Error()}
	if e, ok := errors.AsType[*adminapi.Error](err); ok {
		out.Hint = e.Hint
	}
	return out
}

// fail shows why a page has no content. If the cluster is the cause, the console has done its work: the page shows the
// status, and keeps trying.
func (re *renderer) fail(w http.ResponseWriter, section string, err error) {
	re.failAs(w, http.StatusOK, section, err)
}

// failDownload never responds with 200, because a program would keep the page as the file.
func (re *renderer) failDownload(w http.ResponseWriter, err error) {
	re.failAs(w, http.StatusServiceUnavailable, "topics", err)
}

// failAs responds with code if the cluster is the cause.
func (re *renderer) failAs(w http.ResponseWriter, code int, section string, err error) {
	data := struct {
		Title   string
		Problem *adminapi.Error
		Status  status
		Retry   bool
	}{Problem: problemOf(err)}
	switch {
	case fleet.HasCode(err, adminapi.CodeNotFound):
		code, data.Title = http.StatusNotFound, "Not found"
	case fleet.HasCode(err, adminapi.CodeInvalid):
		code, data.Title = http.StatusBadRequest, "Invalid request"
	case fleet.HasCode(err, adminapi.CodeNotAllowed):
		code, data.Title = http.StatusForbidden, "Not allowed"
	default:
		data.Title, data.Retry = "The cluster can't answer", code == http.StatusOK
		data.Status, _ = re.source.status() // without it, the page has only the error
	}
	re.render(w, code, section, "failure", data)
}

func invalid(format string, args ...any) error {
	return adminapi.Errorf(adminapi.CodeInvalid, format, args...)
}

// link returns a path with parameters, given as names and values. Names of things are always parameters, because they
// may be "..", or contain any byte.
func link(path string, pairs ...any) string {
	params := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		if value := fmt.Sprint(pair[1]); value != "" {
			params.Set(fmt.Sprint(pair[0]), value)
		}
	}
	return strings.TrimSuffix(path+"?"+params.Encode(), "?")
}

// rangeLink returns the page of TOPIC/N.
func rangeLink(name string) string {
	topic, index, _ := strings.Cut(name, "/")
	return link("/range", "topic", topic, "range", index)
}

// exact encodes the value of a form's field, so that the browser sends back the same characters, also invisible ones.
func exact(text string) template.HTML {
	var out strings.Builder
	for _, c := range text {
		if c < unicode.MaxASCII && (unicode.IsLetter(c) || unicode.IsDigit(c)) {
			out.WriteRune(c)
		} else {
			fmt.Fprintf(&out, "&#%d;", c)
		}
	}
	return template.HTML(out.String())
}

func clock(t time.Time) string {
	if t.IsZero() || t.UnixMilli() < 0 {
		return "–"
	}
	return t.UTC().Format("2006-01-02 15:04:05")
}

// instant is clock with milliseconds, for the times that select a record or a backup.
func instant(t time.Time) string {
	if t.IsZero() || t.UnixMilli() < 0 {
		return "–"
	}
	return t.UTC().Format("2006-01-02 15:04:05.000")
}

// span formats a setting in milliseconds.
func span(ms int64) string {
	return cmp.Or(inUnits(".ms", fmt.Sprint(ms)), fmt.Sprint(ms, "ms"))
}

// count formats a number with separators. An unknown one is a question mark, never 0 (I12).
func count(n int64) string {
	if n < 0 {
		return "?"
	}
	return humanize.Comma(n)
}
