package protobuf

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// relaxer changes a file so that Go's libraries accept what Java's and the registries do. The bytes mean the same.
type relaxer struct {
	renamer
	// extendable has the names of the messages with extension ranges. withOptions includes those for options.
	extendable  map[protoreflect.Name]bool
	withOptions bool
}

func (r *relaxer) relax(file *descriptorpb.FileDescriptorProto) {
	file.Service, file.SourceCodeInfo = nil, nil
	simplifyOptions(file.ProtoReflect())
	top, scope := topOf(file)
	eachMessage(top, scope, func(m *descriptorpb.DescriptorProto, name protoreflect.FullName) {
		if len(m.GetExtensionRange()) > 0 && (r.withOptions || name.Parent() != "google.protobuf") {
			r.extendable[name.Name()] = true
		}
	})
	if !strings.HasPrefix(file.GetName(), "google/protobuf/") { // options name the enum values of these files
		eachMessage(top, scope, r.relaxMessage)
	}
	file.Extension = top.GetExtension()
	r.renameRepeatedTypes(file)
}

// topOf returns the declarations of a file as those of a message, and their scope.
func topOf(file *descriptorpb.FileDescriptorProto) (*descriptorpb.DescriptorProto, protoreflect.FullName) {
	return &descriptorpb.DescriptorProto{NestedType: file.GetMessageType(), EnumType: file.GetEnumType(),
		Extension: file.GetExtension()}, protoreflect.FullName(file.GetPackage())
}

func eachMessage(m *descriptorpb.DescriptorProto, name protoreflect.FullName,
	visit func(*descriptorpb.DescriptorProto, protoreflect.FullName)) {
	visit(m, name)
	for _, nested := range m.GetNestedType() {
		eachMessage(nested, name.Append(protoreflect.Name(nested.GetName())), visit)
	}
}

func fieldNames(m *descriptorpb.DescriptorProto) map[string]bool {
	names := map[string]bool{}
	for _, f := range m.GetField() {
		names[f.GetName()] = true
	}
	return names
}

// relaxMessage also removes the extensions of a message from a missing import.
func (r *relaxer) relaxMessage(m *descriptorpb.DescriptorProto, _ protoreflect.FullName) {
	m.ReservedName, m.ReservedRange = nil, nil
	m.Extension = slices.DeleteFunc(m.GetExtension(), func(f *descriptorpb.FieldDescriptorProto) bool {
		return !r.extendable[protoreflect.FullName(f.GetExtendee()).Name()]
	})
	for _, f := range slices.Concat(m.GetField(), m.GetExtension()) {
		f.DefaultValue = nil
	}
	fields := fieldNames(m)
	for _, oneof := range m.GetOneofDecl() {
		if fields[oneof.GetName()] {
			oneof.Name = r.unique(oneof.GetName())
		}
	}
	for _, e := range m.GetEnumType() {
		r.relaxEnum(e)
	}
}

// relaxEnum renames all values, because Go's library puts them into the scope around their enum, as C++ does. It also
// makes zero the first value. One that it adds has no declared name.
func (r *relaxer) relaxEnum(e *descriptorpb.EnumDescriptorProto) {
	numbers := map[int32]bool{}
	for _, v := range e.GetValue() {
		numbers[v.GetNumber()] = true
	}
	e.ReservedName, e.ReservedRange = nil, nil
	e.Options = cmp.Or(e.Options, new(descriptorpb.EnumOptions))
	if e.Options.AllowAlias = new(len(numbers) < len(e.GetValue())); !numbers[0] {
		e.Value = append(e.Value, &descriptorpb.EnumValueDescriptorProto{Number: new(int32(0))})
	}
	for _, v := range e.GetValue() {
		v.Name = r.unique(v.GetName())
	}
	slices.SortStableFunc(e.Value, func(a, b *descriptorpb.EnumValueDescriptorProto) int {
		return cmp.Compare(uint32(a.GetNumber()), uint32(b.GetNumber()))
	})
}

// preferDeclaredNames removes a JSON name that another field has as its name, because the library would take that.
func preferDeclaredNames(m *descriptorpb.DescriptorProto, _ protoreflect.FullName) {
	fields := fieldNames(m)
	for _, f := range m.GetField() {
		if fields[f.GetJsonName()] {
			f.JsonName = f.Name
		}
	}
}
