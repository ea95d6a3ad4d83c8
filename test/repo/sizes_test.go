//go:build style

package repo

import (
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"os"
	"strings"
	"testing"
	"unicode/utf8"
)

const maxFuncLines, maxColumns = 70, 120

// A function should fit on a screen, so that it can be read in one go. Files have no limit: split a file if it holds
// two ideas.
func TestFunctions_AreShort(t *testing.T) {
	for _, path := range grep(t, "-lE", "^package ", "--", "*.go") {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if ast.IsGenerated(file) || strings.HasSuffix(path, "_test.go") {
			continue
		}
		for _, decl := range file.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			if lines := set.Position(fn.End()).Line - set.Position(fn.Pos()).Line + 1; lines > maxFuncLines {
				t.Errorf("%s: %s has %d lines, more than %d", path, fn.Name.Name, lines, maxFuncLines)
			}
		}
	}
}

// Two files should fit next to each other on a screen. Lines of raw strings have no limit.
func TestLines_AreShort(t *testing.T) {
	for _, path := range grep(t, "-lE", "^package ", "--", "*.go") {
		src, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, path, src, parser.ParseComments|parser.PackageClauseOnly)
		if err != nil {
			t.Fatal(err)
		}
		if ast.IsGenerated(file) {
			continue
		}
		raw := rawLines(path, src)
		for i, line := range strings.Split(string(src), "\n") {
			if n := utf8.RuneCountInString(line); n > maxColumns && !raw[i+1] {
				t.Errorf("%s:%d has %d columns, more than %d", path, i+1, n, maxColumns)
			}
		}
	}
}

// rawLines returns the lines that contain a part of a raw string.
func rawLines(path string, src []byte) map[int]bool {
	set := token.NewFileSet()
	var s scanner.Scanner
	s.Init(set.AddFile(path, -1, len(src)), src, nil, 0)
	raw := map[int]bool{}
	for {
		pos, kind, text := s.Scan()
		if kind == token.EOF {
			return raw
		}
		if kind == token.STRING && text[0] == '`' {
			first := set.Position(pos).Line
			for i := range strings.Count(text, "\n") + 1 {
				raw[first+i] = true
			}
		}
	}
}
