package adminapi

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

const apiPage = "docs/admin-api.md"

func TestDocs_AdminAPI(t *testing.T) {
	w := &pageWriter{t: t, source: readSource(t), objects: map[string]bool{"Error": true}}
	for _, g := range w.groups {
		title, more, _ := strings.Cut(g.doc, ".")
		w.paragraph("## %s", title)
		w.paragraph("%s", w.prose(more, nil))
		for _, r := range g.routes {
			w.route(r)
		}
	}
	w.paragraph("## Objects")
	for _, name := range w.reachable() {
		w.object(name)
	}
	doctest.Section(t, apiPage, "calls", "\n"+w.text.String())
}

// codeMeanings has the codes that a node sends.
var codeMeanings = map[Code]string{
	CodeInvalid:      "a parameter or the body is not valid",
	CodeNotAllowed:   "the certificate's role, or a setting of the node, does not allow the call",
	CodeCertificate:  "the node received no certificate from the cluster's CA",
	CodeNotFound:     "the call, or what it names, does not exist",
	CodeExists:       "the name is taken",
	CodeConflict:     "the present state of the cluster does not allow the change",
	CodeFenced:       "the lease has moved, or the requested epoch is not the current one",
	CodeNeverWritten: "the range has no record, so there is nothing to seal or to repair from",
	CodeNoSource:     "no healthy replica is available to repair from",
	CodeInternal:     "any other failure",
	CodeUnreachable:  "another node, which the call needs, did not respond",
	CodeNotReady:     "this node cannot answer yet; try another one",
	CodeUnavailable:  "a leader or a majority is missing; try again",
	CodeNotCommitted: "a tail was closed, but a majority does not have all of it yet; try again",
	CodeTimeout:      "the call took too long. **A change may still take effect,** so check before you repeat it",
}

func TestDocs_ErrorCodes(t *testing.T) {
	var rows [][]string
	for code, status := range statusOf {
		if codeMeanings[code] == "" {
			t.Errorf("the code %s has no meaning for the docs", code)
		}
		rows = append(rows, []string{fmt.Sprint(status), "`" + string(code) + "`", codeMeanings[code]})
	}
	slices.SortFunc(rows, slices.Compare)
	doctest.Table(t, apiPage, "error codes", slices.Insert(rows, 0, []string{"status", "code", "meaning"}))
}

// pageWriter writes the calls and their objects in Markdown.
type pageWriter struct {
	t *testing.T
	*source
	text strings.Builder
	// objects has the types to which the page links.
	objects map[string]bool
}

func (w *pageWriter) paragraph(format string, args ...any) {
	if text := strings.TrimSpace(fmt.Sprintf(format, args...)); text != "" {
		w.text.WriteString(text + "\n\n")
	}
}

var roleNames = map[string]string{"Viewers": "viewer, admin", "Viewers | Nodes": "viewer, admin, node",
	"Admins": "admin", "Admins | Nodes": "admin, node"}

func (w *pageWriter) route(r routeDecl) {
	text, named := strings.CutPrefix(r.doc, r.name+" ")
	if !named || roleNames[r.callers] == "" {
		w.t.Fatalf("%s needs a comment that begins with its name, and known callers", r.name)
	}
	w.paragraph("### `%s %s`", r.method, r.path)
	w.paragraph("%s", w.prose(strings.ToUpper(text[:1])+text[1:], nil))
	if r.request == nil {
		w.paragraph("Roles: %s.", roleNames[r.callers])
		return
	}
	w.paragraph("Roles: %s. Response: %s.", roleNames[r.callers], w.typeOf(r.response))
	fields := w.fields(r.request)
	rows := [][]string{{"request", "in", "type", "meaning"}}
	for _, f := range fields {
		if f.place == "path" {
			continue
		}
		place, meaning := strings.Replace(f.place, "json", "body", 1), w.meaning(f, fields)
		if f.name == "dry_run" {
			meaning = cmp.Or(meaning, "`dry_run` only reports what would happen.")
		}
		if meaning == "" && !strings.HasPrefix(r.path, "/v1/local") {
			w.t.Errorf("the field %s of the request of %s needs a comment", f.goName, r.name)
		}
		rows = append(rows, []string{"`" + f.name + "`", place, w.typeOf(f.expr), meaning})
	}
	if name := types.ExprString(r.request); len(rows) > 1 {
		w.paragraph("The request %s", w.prose(strings.TrimPrefix(w.types[name].doc, name), fields))
		w.paragraph("%s", doctest.FormatTable(rows))
	}
}

// reachable returns the objects that the calls name, and those in their fields.
func (w *pageWriter) reachable() []string {
	for known := 0; known < len(w.objects); {
		known = len(w.objects)
		for _, name := range slices.Collect(maps.Keys(w.objects)) {
			for _, f := range w.fields(ast.NewIdent(name)) {
				w.typeOf(f.expr)
			}
		}
	}
	return slices.SortedFunc(maps.Keys(w.objects), func(a, b string) int {
		return strings.Compare(strings.ToLower(a), strings.ToLower(b))
	})
}

func (w *pageWriter) object(name string) {
	fields := w.fields(ast.NewIdent(name))
	w.paragraph("### %s", objectName(name))
	w.paragraph("%s %s", objectName(name), w.prose(strings.TrimPrefix(w.types[name].doc, name), fields))
	rows := [][]string{{"field", "type", "meaning"}}
	for _, f := range fields {
		kind := w.typeOf(f.expr)
		if f.optional {
			kind += ", optional"
		}
		rows = append(rows, []string{"`" + f.name + "`", kind, w.meaning(f, fields)})
	}
	w.paragraph("%s", doctest.FormatTable(rows))
}

func objectName(goName string) string { return strings.ToUpper(goName[:1]) + goName[1:] }

var plainTypes = map[string]string{"string": "string", "bool": "boolean", "float64": "number", "float32": "number",
	"[]byte": "base64", "time.Time": "time", "time.Duration": "nanoseconds", "None": "`{}`"}

// typeOf describes the JSON of a Go type.
func (w *pageWriter) typeOf(expr ast.Expr) string {
	name := types.ExprString(expr)
	if plain, ok := plainTypes[name]; ok {
		return plain
	} else if strings.HasPrefix(strings.TrimPrefix(name, "u"), "int") {
		return "integer"
	}
	switch expr := expr.(type) {
	case *ast.StarExpr:
		return w.typeOf(expr.X)
	case *ast.SelectorExpr:
		return w.typeOf(expr.Sel)
	case *ast.IndexExpr: // RangeGroups is the only generic type
		return "list of `{value, ranges}`, with a " + w.typeOf(expr.Index) + " and its range numbers by topic id"
	case *ast.ArrayType:
		return "list of " + w.typeOf(expr.Elt)
	case *ast.MapType:
		return "map from " + w.typeOf(expr.Key) + " to " + w.typeOf(expr.Value)
	}
	decl, ok := w.types[name]
	if !ok {
		w.t.Fatalf("the JSON form of %s is unknown: add it to plainTypes", name)
	}
	if _, ok := decl.expr.(*ast.StructType); !ok {
		return w.typeOf(decl.expr)
	}
	w.objects[name] = true
	link := fmt.Sprintf("[%s](#%s)", objectName(name), strings.ToLower(name))
	if name == "scrubLine" {
		return "lines of " + link
	}
	return link
}

// meaning returns the comment of a field. One comment often explains the next fields too.
func (w *pageWriter) meaning(f fieldDecl, all []fieldDecl) string {
	mention := regexp.MustCompile(`\b` + f.goName + `\b`)
	for i := slices.Index(all, f) - 1; f.doc == "" && i >= 0; i-- {
		if mention.MatchString(all[i].doc) {
			return "see `" + all[i].name + "`"
		} else if all[i].doc != "" {
			break
		}
	}
	return w.prose(f.doc, all)
}

var (
	// onlyForGo matches the number of an invariant, and the name of a limit after its value.
	onlyForGo = regexp.MustCompile(`\s+\((I\d+|Max\w+)\)`)
	goName    = regexp.MustCompile(`\b[A-Z]\w*(\.[A-Z]\w*)?`)
)

// prose rewrites a comment for a reader of JSON: the Go names of fields, constants and routes become what is sent.
func (w *pageWriter) prose(comment string, fields []fieldDecl) string {
	text := doctest.Prose(strings.ReplaceAll(onlyForGo.ReplaceAllString(comment, ""), " nil", " missing or null"))
	return goName.ReplaceAllStringFunc(text, func(name string) string {
		among := fields
		if name == "ACLs" { // also a plain word
			return name
		}
		if owner, field, ok := strings.Cut(name, "."); ok && w.types[owner].expr != nil {
			among, name = w.fields(ast.NewIdent(owner)), field
		}
		if i := slices.IndexFunc(among, func(f fieldDecl) bool { return f.goName == name }); i >= 0 {
			return "`" + among[i].name + "`"
		} else if value, ok := w.constants[name]; ok {
			return "`" + strings.Trim(value, `"`) + "`"
		}
		for _, g := range w.groups {
			if i := slices.IndexFunc(g.routes, func(r routeDecl) bool { return r.name == name }); i >= 0 {
				return "`" + g.routes[i].method + " " + g.routes[i].path + "`"
			}
		}
		return name
	})
}
