package protobuf

import (
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	// Each of these registers one file of google/type.
	_ "google.golang.org/genproto/googleapis/type/calendarperiod"
	_ "google.golang.org/genproto/googleapis/type/color"
	_ "google.golang.org/genproto/googleapis/type/date"
	_ "google.golang.org/genproto/googleapis/type/datetime"
	_ "google.golang.org/genproto/googleapis/type/dayofweek"
	_ "google.golang.org/genproto/googleapis/type/decimal"
	_ "google.golang.org/genproto/googleapis/type/expr"
	_ "google.golang.org/genproto/googleapis/type/fraction"
	_ "google.golang.org/genproto/googleapis/type/interval"
	_ "google.golang.org/genproto/googleapis/type/latlng"
	_ "google.golang.org/genproto/googleapis/type/localized_text"
	_ "google.golang.org/genproto/googleapis/type/money"
	_ "google.golang.org/genproto/googleapis/type/month"
	_ "google.golang.org/genproto/googleapis/type/phone_number"
	_ "google.golang.org/genproto/googleapis/type/postaladdress"
	_ "google.golang.org/genproto/googleapis/type/quaternion"
	_ "google.golang.org/genproto/googleapis/type/timeofday"
)

// Confluent's serializers register no references for the files below google/protobuf, google/type and confluent.

const decimalName = "confluent.type.Decimal"

// confluentFiles declare as much as the encoding needs.
var confluentFiles = map[string]string{
	"confluent/type/decimal.proto":  `package confluent.type; message Decimal {bytes value=1; uint32 precision=2; int32 scale=3;}`,
	"confluent/types/decimal.proto": `import public "confluent/type/decimal.proto";`,
	"confluent/type/variant.proto":  `package confluent.type; message Variant {bytes metadata=1; bytes value=2;}`,
}

// builtIn returns a file that needs no reference.
func builtIn(name string) (_ *descriptorpb.FileDescriptorProto, found bool) {
	if text, ok := confluentFiles[name]; ok {
		file, err := parseFile(name, `syntax = "proto3";`+text)
		return file, err == nil
	}
	result, err := protocompile.WithStandardImports(protocompile.ResolverFunc(registered)).FindFileByPath(name)
	if err != nil || !strings.HasPrefix(name, "google/") {
		return nil, false
	}
	return protodesc.ToFileDescriptorProto(result.Desc), true
}

func registered(name string) (protocompile.SearchResult, error) {
	file, err := protoregistry.GlobalFiles.FindFileByPath(name)
	return protocompile.SearchResult{Desc: file}, err
}
