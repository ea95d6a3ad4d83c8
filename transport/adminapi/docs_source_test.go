package adminapi

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// source has the declarations from which the reference of the API is generated. Reflection would lack their comments.
type source struct {
	groups []routeGroup
	types  map[string]typeDecl
	// constants has the values of the literal constants, as JSON would show them.
	constants map[string]string
}

type routeGroup struct {
	doc    string
	routes []routeDecl
}

type routeDecl struct {
	name, doc, method, path, callers string
	// request and response are nil for a Page.
	request, response ast.Expr
}

type typeDecl struct {
	doc  string
	expr ast.Expr
}

type fieldDecl struct {
	// place is path, query or json.
	goName, name, place, doc string
	optional                 bool
	expr                     ast.Expr
}

// readSource parses this package, package nodeapi, and the package whose types are part of the bodies.
func readSource(t *testing.T) *source {
	s := &source{types: map[string]typeDecl{}, constants: map[string]string{}}
	own, _ := filepath.Glob("*.go") // the patterns are valid
	hidden, _ := filepath.Glob("../../internal/service/nodeapi/*.go")
	for _, path := range slices.Concat(own, hidden, []string{"../../credential/credential.go"}) {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		unqualified := strings.ReplaceAll(string(text), "adminapi.", "")
		file, err := parser.ParseFile(token.NewFileSet(), path, unqualified, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if decl, ok := decl.(*ast.GenDecl); ok && decl.Tok == token.VAR && filepath.Base(path) == "routes.go" {
				s.addRoutes(decl)
			} else if ok {
				s.addNames(decl)
			}
		}
	}
	return s
}

func (s *source) addNames(decl *ast.GenDecl) {
	for _, spec := range decl.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			s.types[spec.Name.Name] = typeDecl{decl.Doc.Text(), spec.Type}
		case *ast.ValueSpec:
			for i, value := range spec.Values {
				text := types.ExprString(value)
				if _, err := strconv.Atoi(text); spec.Names[i].IsExported() && (err == nil || text[0] == '"') {
					s.constants[spec.Names[i].Name] = text
				}
			}
		}
	}
}

// addRoutes begins a group, or continues the last one if the declaration has no comment.
func (s *source) addRoutes(decl *ast.GenDecl) {
	if decl.Doc != nil {
		s.groups = append(s.groups, routeGroup{doc: decl.Doc.Text()})
	}
	group := &s.groups[len(s.groups)-1]
	for _, spec := range decl.Specs {
		spec := spec.(*ast.ValueSpec)
		literal := spec.Values[0].(*ast.CompositeLit)
		fromEnd := func(n int) string {
			value := literal.Elts[len(literal.Elts)-n]
			if keyed, ok := value.(*ast.KeyValueExpr); ok {
				value = keyed.Value
			}
			return strings.Trim(types.ExprString(value), `"`)
		}
		r := routeDecl{name: spec.Names[0].Name, doc: spec.Doc.Text(), method: "GET", path: fromEnd(2), callers: fromEnd(1)}
		if generic, ok := literal.Type.(*ast.IndexListExpr); ok {
			r.method, r.request, r.response = fromEnd(3), generic.Indices[0], generic.Indices[1]
		} else if types.ExprString(literal.Type) == "ScrubRoute" {
			r.method, r.request, r.response = "POST", ast.NewIdent("ScrubRequest"), ast.NewIdent("scrubLine")
		}
		group.routes = append(group.routes, r)
	}
}

// fields returns the fields that are sent, with those of embedded types.
func (s *source) fields(of ast.Expr) (all []fieldDecl) {
	if star, ok := of.(*ast.StarExpr); ok {
		of = star.X
	}
	if name, ok := of.(*ast.Ident); ok {
		return s.fields(s.types[name.Name].expr)
	}
	for _, field := range of.(*ast.StructType).Fields.List {
		var tag reflect.StructTag
		if field.Tag != nil {
			tag = reflect.StructTag(strings.Trim(field.Tag.Value, "`"))
		}
		if len(field.Names) == 0 {
			all = append(all, s.fields(field.Type)...)
		}
		for _, goName := range field.Names {
			f := fieldDecl{goName: goName.Name, name: goName.Name, place: "json", expr: field.Type,
				doc: field.Doc.Text() + field.Comment.Text()}
			for _, place := range []string{"json", "query", "path"} {
				if value, ok := tag.Lookup(place); ok {
					f.place = place
					f.name, _, f.optional = strings.Cut(value, ",omit")
				}
			}
			if goName.IsExported() && f.name != "-" {
				all = append(all, f)
			}
		}
	}
	return all
}
