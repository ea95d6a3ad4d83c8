package protobuf

import (
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Registries accept options that protoc does not, such as lists, and others whose definitions they lack. Nearly none
// changes the bytes, so this file removes them before the parser sees them.

// keptOptions decide the bytes or the JSON.
var keptOptions = []string{"packed", "map_entry", "features", "json_name"}

// token matches a comment, a string, a word, or any other character. One that never ends takes the rest.
var token = regexp.MustCompile(`(?s)/\*.*?(?:\*/|$)|//[^\n]*|"(?:[^"\\]|\\.?)*"?|'(?:[^'\\]|\\.?)*'?|\w+|\S`)

// placeholder stands for a removed option, so that the punctuation around it stays valid.
const placeholder = " (x)=0"

// withoutOptions keeps the numbers of the lines, for errors.
func withoutOptions(text string) string {
	var out strings.Builder
	tokens := tokenizer{text: text}
	copied, inList := 0, false
	for previous, word := ";", tokens.next(); word != ""; previous, word = word, tokens.next() {
		inList = word == "[" || inList && word == ","
		if !inList && (word != "option" || !strings.Contains(";{}", previous)) {
			continue
		}
		start, name := tokens.at, tokens.peek()
		if tokens.skipOption(); !slices.Contains(keptOptions, name) {
			lineEnds := strings.Repeat("\n", strings.Count(text[start:tokens.at], "\n"))
			out.WriteString(text[copied:start] + placeholder + lineEnds)
			copied = tokens.at
		}
	}
	return out.String() + text[copied:]
}

type tokenizer struct {
	text string
	at   int
}

// next skips comments, and returns "" at the end.
func (t *tokenizer) next() string {
	for {
		found := token.FindStringIndex(t.text[t.at:])
		if found == nil {
			return ""
		}
		word := t.text[t.at+found[0] : t.at+found[1]]
		if t.at += found[1]; len(word) == 1 || word[0] != '/' {
			return word
		}
	}
}

func (t tokenizer) peek() string { return t.next() }

// skipOption moves to the punctuation that ends an option.
func (t *tokenizer) skipOption() {
	for depth := 0; ; t.next() {
		switch word := t.peek(); {
		case word == "", depth == 0 && strings.Contains(";,]}", word):
			return
		case strings.Contains("([{<", word):
			depth++
		case strings.Contains(")]}>", word):
			depth--
		}
	}
}

// simplifyOptions removes the placeholders from a parsed file, and the features of single languages. It also accepts a
// map that is spelled out with the option map_entry, as a text made from a descriptor can have it.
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
