package archive

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/fsm"
)

// A point shares types with the state machine. Older builds would take a new field in any of them for damage.
func TestPoint_HasTheFieldsOfItsVersion(t *testing.T) {
	var got strings.Builder
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		for typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map || typ.Kind() == reflect.Pointer {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || strings.Contains(got.String(), typ.String()+" ") {
			return
		}
		got.WriteString(typ.String())
		for f := range typ.Fields() {
			key, _, _ := strings.Cut(f.Tag.Get("cbor"), ",")
			fmt.Fprintf(&got, " %s:%s", key, f.Name)
		}
		got.WriteString("\n")
		for f := range typ.Fields() {
			visit(f.Type)
		}
	}
	for _, typ := range []reflect.Type{reflect.TypeFor[Summary](), reflect.TypeFor[Point](), reflect.TypeFor[fsm.User]()} {
		visit(typ)
	}
	if want, err := os.ReadFile(fmt.Sprint(storedDir, "/fields-", lastVersion)); got.String() != string(want) {
		t.Errorf("a new field needs a new version (%v). The fields are:\n%s", err, &got)
	}
}
