package protobuf

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/vtop-log/vtop/internal/base/phrase"
)

// rootName is the name of the compiled file, which the registry does not store.
const rootName = "(schema)"

// loader compiles a file and its imports with the steps of the library's compiler. It leaves out the last one, which
// checks rules of protoc that registries don't have.
type loader struct {
	imports map[string]string
	// linked has nil for a file that waits for its imports.
	linked  map[string]linker.File
	symbols linker.Symbols
	// missing has the imports without a file. Most have only options, so only a type from one is an error.
	missing map[string]bool
	relaxer
}

func newLoader(imports map[string]string, withOptions bool) *loader {
	return &loader{imports: imports, linked: map[string]linker.File{}, missing: map[string]bool{},
		relaxer: relaxer{extendable: map[protoreflect.Name]bool{}, withOptions: withOptions,
			renamer: renamer{files: new(protoregistry.Files), types: map[string]typeNames{}}}}
}

func (l *loader) withMissing(err error) error {
	if len(l.missing) == 0 {
		return err
	}
	return fmt.Errorf("%w; the schema has no reference for its import of %s", err,
		phrase.UpTo(3, slices.Sorted(maps.Keys(l.missing))))
}

// load returns nil for a missing file.
func (l *loader) load(ctx context.Context, name string) (linker.File, error) {
	if file, seen := l.linked[name]; file != nil || l.missing[name] {
		return file, nil
	} else if seen {
		return nil, fmt.Errorf("%s imports itself", name)
	} else if text, referenced := l.imports[name]; referenced {
		return l.compile(ctx, name, text)
	}
	file, found := builtIn(name)
	if !found {
		l.missing[name] = true
		return nil, nil
	}
	return l.link(ctx, file)
}

func (l *loader) compile(ctx context.Context, name, text string) (linker.File, error) {
	file, err := parseFile(name, text)
	if err != nil {
		return nil, err
	}
	return l.link(ctx, file)
}

// maxBraces limits the nesting of a text, for the parser's stack.
const maxBraces = 100_000

func parseFile(name, text string) (*descriptorpb.FileDescriptorProto, error) {
	if data, err := base64.StdEncoding.DecodeString(text); err == nil {
		file := new(descriptorpb.FileDescriptorProto)
		if err := proto.Unmarshal(data, file); err != nil {
			return nil, fmt.Errorf("%s is neither text nor a descriptor: %w", name, err)
		}
		file.Name = &name
		return file, nil
	} else if strings.Count(text, "{") > maxBraces {
		return nil, fmt.Errorf("%s has more than %d blocks", name, maxBraces)
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(withoutOptions(text)), handler)
	if err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return nil, err
	}
	return parsed.FileDescriptorProto(), nil
}

func (l *loader) link(ctx context.Context, file *descriptorpb.FileDescriptorProto) (linker.File, error) {
	l.linked[file.GetName()] = nil
	imported, err := l.loadImports(ctx, file)
	if err != nil {
		return nil, err
	}
	l.relax(file)
	handler := reporter.NewHandler(nil)
	linked, err := linker.Link(parser.ResultWithoutAST(file), imported, &l.symbols, handler)
	if err != nil {
		return nil, err
	} else if _, err := options.InterpretOptions(linked, handler); err != nil {
		return nil, err
	}
	top, scope := topOf(file)
	eachMessage(top, scope, preferDeclaredNames)
	// The descriptors of the runtime are much faster than the compiler's.
	fast, err := protodesc.NewFile(file, l.files)
	if err != nil {
		return nil, err
	}
	l.linked[file.GetName()] = linked
	return linked, l.files.RegisterFile(fast)
}

// loadImports removes the imports that are missing or repeated.
func (l *loader) loadImports(ctx context.Context, file *descriptorpb.FileDescriptorProto) (linker.Files, error) {
	var imported linker.Files
	names, public := file.GetDependency(), map[int32]bool{}
	for _, i := range file.GetPublicDependency() {
		public[i] = true
	}
	file.Dependency, file.PublicDependency, file.WeakDependency, file.OptionDependency = nil, nil, nil, nil
	for i, name := range names {
		other, err := l.load(ctx, name)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		} else if other == nil || slices.Contains(file.Dependency, name) {
			continue
		} else if public[int32(i)] {
			file.PublicDependency = append(file.PublicDependency, int32(len(imported)))
		}
		file.Dependency, imported = append(file.Dependency, name), append(imported, other)
	}
	return imported, nil
}
