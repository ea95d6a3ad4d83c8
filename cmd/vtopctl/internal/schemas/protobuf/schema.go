// Package protobuf converts between Protocol Buffers, as Confluent's serializers frame them, and the JSON that
// docs/schemas.md describes.
package protobuf

import (
	"context"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// Schema is a compiled file with its imports.
type Schema struct {
	file  protoreflect.FileDescriptor
	types *dynamicpb.Types
}

// rootName is the name of the compiled file, which the registry does not store.
const rootName = "(schema)"

// Parse compiles a schema. imports has the referenced files by their names. Each is text, or a descriptor in base64.
func Parse(ctx context.Context, text string, imports map[string]string) (*Schema, error) {
	compiler := protocompile.Compiler{MaxParallelism: 1, Resolver: protocompile.WithStandardImports(
		protocompile.ResolverFunc(func(name string) (protocompile.SearchResult, error) {
			if name == rootName {
				return parseFile(name, text)
			} else if text, referenced := imports[name]; referenced {
				return parseFile(name, text)
			}
			return builtIn(name)
		}))}
	compiled, err := compiler.Compile(ctx, rootName)
	if err != nil {
		return nil, err
	}
	files := new(protoregistry.Files)
	if err := register(files, compiled[0]); err != nil {
		return nil, err
	}
	root, err := files.FindFileByPath(rootName)
	return &Schema{root, dynamicpb.NewTypes(files)}, err
}

// register adds a file and its imports as descriptors of the runtime, which are much faster than the compiler's.
func register(files *protoregistry.Files, file protoreflect.FileDescriptor) error {
	if _, err := files.FindFileByPath(file.Path()); err == nil {
		return nil
	}
	for i := range file.Imports().Len() {
		if err := register(files, file.Imports().Get(i).FileDescriptor); err != nil {
			return err
		}
	}
	fast, err := protodesc.NewFile(protodesc.ToFileDescriptorProto(file), files)
	if err != nil {
		return err
	}
	return files.RegisterFile(fast)
}

// maxBraces limits the nesting of a text, for the parser's stack.
const maxBraces = 100_000

func parseFile(name, text string) (none protocompile.SearchResult, _ error) {
	file := new(descriptorpb.FileDescriptorProto)
	if data, err := base64.StdEncoding.DecodeString(text); err == nil {
		if err := proto.Unmarshal(data, file); err != nil {
			return none, fmt.Errorf("%s is neither text nor a descriptor: %w", name, err)
		}
		file.Name = &name
		addJSONNames(file.GetMessageType(), file.GetExtension())
		return protocompile.SearchResult{Proto: file}, nil
	} else if strings.Count(text, "{") > maxBraces {
		return none, fmt.Errorf("%s has more than %d blocks", name, maxBraces)
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), handler)
	if err != nil {
		return none, err
	}
	parsed, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return none, err
	}
	file = parsed.FileDescriptorProto()
	simplifyOptions(file.ProtoReflect())
	return protocompile.SearchResult{Proto: file}, nil
}

// addJSONNames completes a descriptor of protoc's Python generator. The compiler takes missing names for equal ones.
func addJSONNames(messages []*descriptorpb.DescriptorProto, fields []*descriptorpb.FieldDescriptorProto) {
	for _, f := range fields {
		if f.JsonName == nil {
			f.JsonName = new(wordStart.ReplaceAllStringFunc(f.GetName(), func(start string) string {
				return strings.ToUpper(strings.TrimLeft(start, "_"))
			}))
		}
	}
	for _, m := range messages {
		addJSONNames(m.GetNestedType(), slices.Concat(m.GetField(), m.GetExtension()))
	}
}

var wordStart = regexp.MustCompile(`_+.?`)

// simplifyOptions removes custom options, which don't change the encoding, and may need files that the registry lacks.
// It also accepts a map that is spelled out with the option map_entry, as a text made from a descriptor can have it.
func simplifyOptions(m protoreflect.Message) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil:
		case field.Name() == "uninterpreted_option":
			keepStandardOptions(m.Interface(), v.List())
		case field.IsList():
			for i := range v.List().Len() {
				simplifyOptions(v.List().Get(i).Message())
			}
		default:
			simplifyOptions(v.Message())
		}
		return true
	})
}

func keepStandardOptions(owner proto.Message, options protoreflect.List) {
	kept := 0
	for i := range options.Len() {
		option, _ := options.Get(i).Message().Interface().(*descriptorpb.UninterpretedOption)
		ofMessage, _ := owner.(*descriptorpb.MessageOptions)
		switch name := option.GetName(); {
		case slices.ContainsFunc(name, (*descriptorpb.UninterpretedOption_NamePart).GetIsExtension):
		case ofMessage != nil && name[0].GetNamePart() == "map_entry":
			ofMessage.MapEntry = new(option.GetIdentifierValue() == "true")
		default:
			options.Set(kept, options.Get(i))
			kept++
		}
	}
	options.Truncate(kept)
}

// messageAt returns the message that indexes lead to, or nil: the first is in the file, and each later one in the
// message before. Each map declares a hidden message. Clients that count in a descriptor include those, and Java's,
// which counts in the text, does not.
func (s *Schema) messageAt(indexes []int, countsMaps bool) (found protoreflect.MessageDescriptor) {
	within := s.file.Messages()
	for _, i := range indexes {
		for at := 0; !countsMaps && at <= i && at < within.Len(); at++ {
			if within.Get(at).IsMapEntry() {
				i++
			}
		}
		if i < 0 || i >= within.Len() || within.Get(i).IsMapEntry() {
			return nil
		}
		found = within.Get(i)
		within = found.Messages()
	}
	return found
}
