package protobuf

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// renameMark and a number follow a declared name that may not be unique.
const renameMark = "__vtop"

// declared removes the mark from a name. A full name has at most one, because only types at the top of a file get it.
func declared[Name protoreflect.Name | protoreflect.FullName](name Name) string {
	before, after, _ := strings.Cut(string(name), renameMark)
	if after = strings.TrimLeft(after, "0123456789"); after == "" {
		return before
	}
	return before + after
}

var marks = regexp.MustCompile(renameMark + `\d+`)

// withDeclaredNames removes the marks from an error, which may be nil.
func withDeclaredNames(err error) error {
	if err == nil || !strings.Contains(err.Error(), renameMark) {
		return err
	}
	return errors.New(marks.ReplaceAllString(err.Error(), ""))
}

// valueName is empty for a number that the enum lacks.
func valueName(v protoreflect.EnumValueDescriptor) string {
	if v == nil {
		return ""
	}
	return declared(v.Name())
}

// typeNames maps the declared full names of types to those in the library.
type typeNames map[protoreflect.FullName]protoreflect.FullName

// renamer makes names unique.
type renamer struct {
	count int
	// files has the files so far, and types their own types.
	files *protoregistry.Files
	types map[string]typeNames
	// repeats says that a type was renamed.
	repeats bool
}

func (r *renamer) unique(name string) *string {
	r.count++
	return new(name + renameMark + strconv.Itoa(r.count))
}

// renameRepeatedTypes handles the types that an earlier file has too.
func (r *renamer) renameRepeatedTypes(file *descriptorpb.FileDescriptorProto) {
	top, scope := topOf(file)
	rename := func(name *string) *string {
		if _, err := r.files.FindDescriptorByName(scope.Append(protoreflect.Name(*name))); err != nil {
			return name
		}
		r.repeats = true
		return r.unique(*name)
	}
	for _, m := range top.GetNestedType() {
		m.Name = rename(new(m.GetName()))
	}
	for _, e := range top.GetEnumType() {
		e.Name = rename(new(e.GetName()))
	}
	own := typeNames{}
	eachMessage(top, scope, func(m *descriptorpb.DescriptorProto, name protoreflect.FullName) {
		if m != top {
			own[protoreflect.FullName(declared(name))] = name
		}
		for _, e := range m.GetEnumType() {
			enum := name.Append(protoreflect.Name(e.GetName()))
			own[protoreflect.FullName(declared(enum))] = enum
		}
	})
	if r.types[file.GetName()] = own; !r.repeats {
		return
	}
	visible := r.visible(file.GetName(), file.GetDependency())
	eachMessage(top, scope, func(m *descriptorpb.DescriptorProto, name protoreflect.FullName) {
		for _, f := range slices.Concat(m.GetField(), m.GetExtension()) {
			f.TypeName, f.Extendee = resolve(f.TypeName, name, visible), resolve(f.Extendee, name, visible)
		}
	})
}

func (r *renamer) visible(path string, imports []string) []typeNames {
	return slices.Concat([]typeNames{r.types[path]}, r.imported(imports, map[string]bool{}))
}

// imported returns the types of some files and of their public imports, in the order in which Java searches them.
func (r *renamer) imported(paths []string, seen map[string]bool) (all []typeNames) {
	for _, path := range paths {
		file, err := r.files.FindFileByPath(path)
		if err != nil || seen[path] {
			continue
		}
		seen[path], all = true, append(all, r.types[path])
		for _, public := range publicImports(file) {
			all = append(all, r.imported([]string{public.Path()}, seen)...)
		}
	}
	return all
}

// resolve searches a name from the innermost scope outwards. It leaves an unknown one for the linker's error.
func resolve(name *string, scope protoreflect.FullName, visible []typeNames) *string {
	if name == nil {
		return nil
	}
	relative, absolute := strings.CutPrefix(*name, ".")
	if scope = protoreflect.FullName(declared(scope)); absolute {
		scope = ""
	}
	for ; ; scope = scope.Parent() {
		for _, types := range visible {
			if found, ok := types[scope.Append(protoreflect.Name(relative))]; ok {
				return new("." + string(found))
			}
		}
		if scope == "" {
			return name
		}
	}
}

// resolver finds the type of an Any as a field of the compiled file would.
type resolver struct {
	*dynamicpb.Types
	visible []typeNames
}

func (r *renamer) resolverOf(file protoreflect.FileDescriptor) resolver {
	var imports []string
	for i := range file.Imports().Len() {
		imports = append(imports, file.Imports().Get(i).Path())
	}
	return resolver{dynamicpb.NewTypes(r.files), r.visible(file.Path(), imports)}
}

// FindMessageByURL implements protoregistry.MessageTypeResolver.
func (r resolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	name := resolve(new("."+url[strings.LastIndexByte(url, '/')+1:]), "", r.visible)
	return r.FindMessageByName(protoreflect.FullName((*name)[1:]))
}
