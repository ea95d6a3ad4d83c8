package fsm

import (
	"fmt"
	"reflect"

	"github.com/vtop-log/vtop/internal/base/feature"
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
	fields, has := laterFields[v.Type()]
	if !has {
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
		for _, field := range fields {
			value := v.Field(field.index)
			if !feature.Enabled(field.since, level) && !value.IsZero() {
				return feature.Require(field.since, level, v.Type().Name()+"."+field.name)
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

// laterField is a field that a later feature has added, or whose type contains such a field.
type laterField struct {
	index int
	name  string
	since feature.Feature
}

// laterFields has the types in commands that contain a field of a later feature, so that checkFields skips all others.
// For a struct, it lists the fields to look at.
var laterFields = func() map[reflect.Type][]laterField {
	found := map[reflect.Type][]laterField{}
	for _, row := range commands {
		findLaterFields(reflect.PointerTo(row.typ), found)
	}
	return found
}()

// findLaterFields adds typ, and each type in it, to found if it contains a field of a later feature.
func findLaterFields(typ reflect.Type, found map[reflect.Type][]laterField) (has bool) {
	var fields []laterField
	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		has = findLaterFields(typ.Elem(), found)
	case reflect.Struct:
		for field := range typ.Fields() {
			if since := featureOf(field); findLaterFields(field.Type, found) || since != feature.Base {
				fields, has = append(fields, laterField{field.Index[0], field.Name, since}), true
			}
		}
	}
	if has {
		found[typ] = fields
	}
	return has
}

// understands stops the node if the cluster moves to a feature level that this build does not know. From then on, the
// log may contain commands that the node cannot read.
func (d *draft) understands(level Level) {
	if level > LevelMax {
		panic(&Fault{Index: d.index, Err: fmt.Errorf("the cluster %w", feature.NewerLevel(level))})
	}
}
