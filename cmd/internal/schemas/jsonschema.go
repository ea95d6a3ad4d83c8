package schemas

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
)

// This file reads and writes the JSON of records that have a JSON Schema. Only writing uses the schema.

// appendCompactJSON checks that data is JSON, and appends it as one line.
func appendCompactJSON(dst, data []byte) ([]byte, error) {
	out := bytes.NewBuffer(dst)
	if len(data) > jsontext.MaxBytes {
		return nil, jsontext.ErrTooLarge
	} else if !utf8.Valid(data) {
		return nil, errors.New("it is not UTF-8")
	} else if err := json.Compact(out, data); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// jsonSchema validates documents.
type jsonSchema struct{ compiled *jsonschema.Schema }

// schemaBase is the URL that relative references start from.
const schemaBase = "registry:///"

// parseJSONSchema compiles a schema. references has the others by their names. Without $schema, draft 7 applies.
func parseJSONSchema(text string, references map[string]string) (*jsonSchema, error) {
	const root = schemaBase + "schema"
	compiler, all := jsonschema.NewCompiler(), schemaLoader{root: text}
	maps.Copy(all, references)
	compiler.DefaultDraft(jsonschema.Draft7)
	compiler.UseLoader(all)
	compiled, err := compiler.Compile(root)
	return &jsonSchema{compiled}, err
}

// schemaLoader replaces that of the library, which reads local files.
type schemaLoader map[string]string

// Load takes the longest name that the URL ends with, because the library has resolved the name against $id.
func (l schemaLoader) Load(url string) (any, error) {
	names := slices.SortedFunc(maps.Keys(l), func(a, b string) int { return len(b) - len(a) })
	for _, name := range names {
		if url == name || strings.HasSuffix(url, "/"+strings.TrimLeft(name, "./")) {
			return jsonschema.UnmarshalJSON(strings.NewReader(l[name]))
		}
	}
	return nil, errors.New("the schema has no such reference in the registry")
}

// AppendValid appends a document as one line, if the schema accepts it.
func (s *jsonSchema) AppendValid(dst, text []byte) ([]byte, error) {
	document, err := jsontext.Parse(text)
	if err != nil {
		return nil, err
	}
	if err := s.compiled.Validate(document); err != nil {
		_, causes, _ := strings.Cut(err.Error(), "\n") // the first line names only the schema's URL
		return nil, fmt.Errorf("%.400s", strings.TrimPrefix(strings.Join(strings.Fields(causes), " "), "- "))
	}
	return appendCompactJSON(dst, text)
}
