package avro

type kind uint8

const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindString
	kindBytes
	kindFixed
	kindEnum
	kindArray
	kindMap
	kindRecord
	kindUnion
)

var kinds = map[string]kind{"null": kindNull, "boolean": kindBoolean, "int": kindInt, "long": kindLong,
	"float": kindFloat, "double": kindDouble, "string": kindString, "bytes": kindBytes, "fixed": kindFixed,
	"enum": kindEnum, "array": kindArray, "map": kindMap, "record": kindRecord, "error": kindRecord}

// node is a type. A recursive type points to itself.
type node struct {
	kind kind
	// name is the full name of a record, an enum or a fixed, and otherwise that of the kind.
	name string
	// unique is the name in the library's schema. It differs for two definitions of one name.
	unique string
	// text is the one that defines a named type.
	text *Text
	// members are the fields of a record, the branches of a union, or the symbols of an enum.
	members []member
	// items is the type of the items of an array or a map.
	items *node
	size  int
	// mixed says that a union has both numbers and strings.
	mixed bool

	// The logical types. A precision above zero marks a decimal.
	precision, scale int
	clock            *clock
	uuid             bool
}

type member struct {
	name   string
	quoted []byte
	*node
	// optional says that a field has a default, which is fallback. tagged says that a branch is shown with its name.
	optional, tagged bool
	fallback         any
}

// shape is the type that a value has in JSON. A union has only one branch of each type that is shapeOther.
type shape uint8

const (
	shapeOther shape = iota
	shapeNumber
	shapeString
	shapeObject
)

func (n *node) shape() shape {
	switch {
	case n.kind == kindRecord, n.kind == kindMap:
		return shapeObject
	case n.precision > 0, n.clock == nil && n.kind >= kindInt && n.kind <= kindDouble:
		return shapeNumber
	case n.kind == kindString, n.kind == kindBytes, n.kind == kindFixed, n.kind == kindEnum, n.clock != nil:
		return shapeString
	}
	return shapeOther
}

const uuidBytes = 16

// isBareBytes reports whether the serializers write the data of such a schema without Avro's length.
func (n *node) isBareBytes() bool { return n.kind == kindBytes }
