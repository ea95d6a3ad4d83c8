// Package protobuf converts between Protocol Buffers, as Confluent's serializers frame them, and the JSON that
// docs/schemas.md describes.
package protobuf

import (
	"context"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Schema is a compiled file with its imports.
type Schema struct {
	file  protoreflect.FileDescriptor
	types resolver
}

// Parse compiles a schema. imports has the referenced files by their names. Each is text, or a descriptor in base64.
func Parse(ctx context.Context, text string, imports map[string]string) (*Schema, error) {
	l := newLoader(imports, true)
	root, err := l.compile(ctx, rootName, text)
	if err != nil && len(l.extendable) > 0 { // the definitions of options may collide, or need a missing import
		l = newLoader(imports, false)
		root, err = l.compile(ctx, rootName, text)
	}
	if err != nil {
		return nil, withDeclaredNames(l.withMissing(err))
	}
	file, err := l.files.FindFileByPath(root.Path())
	if err != nil {
		return nil, err
	}
	file = withMessages(file)
	return &Schema{file, l.resolverOf(file)}, nil
}

// withMessages returns the file in which the indexes of messages count. One that only passes on a single other file
// stands for that file.
func withMessages(file protoreflect.FileDescriptor) protoreflect.FileDescriptor {
	if public := publicImports(file); file.Messages().Len() == 0 && len(public) == 1 {
		return withMessages(public[0])
	}
	return file
}

func publicImports(file protoreflect.FileDescriptor) (public []protoreflect.FileDescriptor) {
	for i := range file.Imports().Len() {
		if imported := file.Imports().Get(i); imported.IsPublic {
			public = append(public, imported.FileDescriptor)
		}
	}
	return public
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
