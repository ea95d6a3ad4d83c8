//go:build cluster

package compat

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// The functions of this file read the source, to find what a healthy node does not show.

// files returns the text of the Go files in and below the given directories, by path. It leaves out all tests.
func (b *build) files(t *testing.T, dirs ...string) map[string]string {
	out := map[string]string{}
	for _, dir := range dirs {
		must(t, fs.WalkDir(os.DirFS(b.source), dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case name == "test" || entry.IsDir() && name != "." && entry.Name()[0] == '.':
				return fs.SkipDir
			case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
				return nil
			}
			text, err := os.ReadFile(filepath.Join(b.source, name))
			out[name] = string(text)
			return err
		}))
	}
	return out
}

// matches returns the first group of every match of pattern.
func matches(files map[string]string, pattern string) set {
	out, re := set{}, regexp.MustCompile(pattern)
	for _, text := range files {
		for _, m := range re.FindAllStringSubmatch(text, -1) {
			out[m[1]] = true
		}
	}
	return out
}

// anyWord matches a string literal in snake case.
const anyWord = `"([a-z][a-z0-9_]*)"`

// problemKinds returns the kinds of the problems in a status. A later build may define them in any way.
func problemKinds(t *testing.T, b, old *build) set {
	const dir = "internal/base/kind"
	if b != old {
		return matches(b.files(t, "cluster", "transport/adminapi", "cmd/vtopd", dir), anyWord)
	}
	return matches(b.files(t, dir), `\b[A-Z]\w* += `+anyWord)
}

// metricNames returns the names of metrics as the source spells them, which may be without their prefix. It includes
// those that appear only after a failure.
func metricNames(t *testing.T, b, old *build) set {
	files := b.files(t, ".")
	maps.DeleteFunc(files, func(_, text string) bool { return !strings.Contains(text, "client_golang/prometheus") })
	if b != old {
		return matches(files, anyWord)
	}
	names := matches(files, `(?:\b(?:\w*[dD]esc|name|gauge|counter)\(\s*|\bName: +)`+anyWord)
	delete(names, "vtopd") // the Name of the logger
	return names
}

// exitCodes returns the constants for exit codes.
func exitCodes(t *testing.T, b, _ *build) set {
	out := set{}
	for _, program := range []string{"cmd/vtopd", "cmd/vtopctl"} {
		for constant := range matches(b.files(t, program), `\b(exit[A-Z]\w* += \d+)`) {
			out[program+" "+strings.Join(strings.Fields(constant), " ")] = true
		}
	}
	return out
}

// fields returns the JSON fields of the admin API, the drill report and vtopctl, with the type that has them. Types
// that are not exported may be renamed, so their fields are listed under the package.
func fields(t *testing.T, b, _ *build) set {
	out, declared := set{}, map[string]ast.Expr{} // by directory and name
	for name, text := range b.files(t, "transport/adminapi", "drill", "cmd") {
		dir := path.Dir(name)
		if strings.HasPrefix(dir, "cmd/vtopd") || strings.HasPrefix(dir, "cmd/internal/console") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, text, 0)
		must(t, err)
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.TypeSpec:
				declared[dir+"."+node.Name.Name] = node.Type
			case *ast.Field:
				if field := jsonName(node); field != "" {
					out[dir+" "+field] = true
				}
			}
		}
	}
	for name := range declared {
		if _, short, _ := strings.Cut(name, "."); token.IsExported(short) {
			for _, field := range fieldsOf(declared, name) {
				out[fmt.Sprint(name, " ", field)] = true
			}
		}
	}
	return out
}

// fieldsOf returns the JSON fields of a type. It follows aliases and embedded types.
func fieldsOf(declared map[string]ast.Expr, name string) (out []string) {
	dir, _, _ := strings.Cut(name, ".")
	follow := func(e ast.Expr) []string {
		if _, imported := e.(*ast.SelectorExpr); imported { // only packages below this one are known
			return fieldsOf(declared, dir+"/"+types.ExprString(e))
		}
		return fieldsOf(declared, dir+"."+types.ExprString(e))
	}
	switch e := declared[name].(type) {
	case *ast.Ident, *ast.SelectorExpr:
		return follow(e)
	case *ast.StructType:
		for _, f := range e.Fields.List {
			if field := jsonName(f); field != "" {
				out = append(out, field)
			} else if f.Names == nil {
				out = append(out, follow(f.Type)...)
			}
		}
	}
	return out
}

func jsonName(f *ast.Field) string {
	if f.Tag == nil {
		return ""
	}
	name, _, _ := strings.Cut(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json"), ",")
	return strings.TrimPrefix(name, "-")
}
