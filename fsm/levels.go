package fsm

import (
	"fmt"
	"reflect"

	"github.com/vtop-log/vtop/internal/feature"
)

// How the state machine keeps to the cluster's feature level:
//
//   - A command has its feature in the table of commands.
//   - A field that a later feature adds names it in a tag: `cbor:"9,keyasint,omitempty" since:"NAME"`. Below the
//     feature's level, a command is refused unless that field is empty, and so not encoded.
//   - A command that accepts new values in an old field has the method checkValues.
//   - A changed rule is a branch on feature.Enabled inside apply. The old branch stays, for old logs.

// Level is a feature level: the set of commands and fields that every node of the cluster understands.
type Level uint32

const (
	// LevelFirst is the level of the first release.
	LevelFirst Level = feature.First
	// LevelMax is the highest level that this build understands.
	LevelMax Level = feature.Max
)

// checkLevel refuses a command that a build of the given level could not read.
func checkLevel(cmd Command, level Level) *Refusal {
	op := OpOf(cmd)
	err := feature.Require(commands[op].since, level, op.String())
	if err == nil && level < LevelMax {
		err = checkFields(reflect.ValueOf(cmd), level)
	}
	if c, ok := cmd.(interface{ checkValues(Level) error }); ok && err == nil {
		err = c.checkValues(level)
	}
	if err != nil {
		return refusef(CodeLevel, "%v", err)
	}
	return nil
}

// checkFields returns an error for the first field in v that is set although it needs a higher level.
func checkFields(v reflect.Value, level Level) error {
	if !laterFields[v.Type()] {
		return nil
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return checkFields(v.Elem(), level)
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			if err := checkFields(element, level); err != nil {
				return err
			}
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if since := featureOf(field); !feature.Enabled(since, level) && !value.IsZero() {
				return feature.Require(since, level, v.Type().Name()+"."+field.Name)
			}
			if err := checkFields(value, level); err != nil {
				return err
			}
		}
	}
	return nil
}

// featureOf returns the feature that added a field.
func featureOf(field reflect.StructField) feature.Feature {
	name, tagged := field.Tag.Lookup("since")
	if !tagged {
		return feature.Base
	}
	f, known := feature.Named(name)
	if !known {
		panic(fmt.Sprintf("field %s names the feature %q, which is not in the table of features", field.Name, name))
	}
	return f
}

// laterFields has the types in commands that contain a field of a later feature, so that checkFields skips all others.
var laterFields = func() map[reflect.Type]bool {
	found := map[reflect.Type]bool{}
	for _, row := range commands {
		findLaterFields(reflect.PointerTo(row.typ), found)
	}
	return found
}()

// findLaterFields records in found whether typ, and each type in it, contains a field of a later feature.
func findLaterFields(typ reflect.Type, found map[reflect.Type]bool) bool {
	has := false
	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		has = findLaterFields(typ.Elem(), found)
	case reflect.Struct:
		for field := range typ.Fields() {
			has = findLaterFields(field.Type, found) || featureOf(field) != feature.Base || has
		}
	}
	found[typ] = has
	return has
}

// understands stops the node if the cluster moves to a feature level that this build does not know. From then on, the
// log may contain commands that the node cannot read.
func (d *draft) understands(level Level) {
	if level > LevelMax {
		panic(&Fault{Index: d.index, Err: fmt.Errorf("the cluster %w", feature.NewerLevel(level))})
	}
}
