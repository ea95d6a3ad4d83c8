package main

import (
	"cmp"
	"io"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func eachFlag(cmd *cobra.Command, do func(*cobra.Command, *pflag.Flag)) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { do(cmd, f) })
	for _, sub := range cmd.Commands() {
		eachFlag(sub, do)
	}
}

// Every flag of every command reads a typed form as the clean one.
func TestFlags_AllReadWhatPeopleType(t *testing.T) {
	forms := map[string][2]string{"int": {"1000", " 1,000"}, "uint": {"10", "010"}, "bool": {"true", "Yes"},
		"duration": {"168h", "7d"}, "size": {"1500000", "1.5 MB"}, "rate": {"50000000", "50MB/s"},
		"time": {"2026-02-14T08:00:00Z", "2026-02-14 09:00 +0100"}, "stringSlice": {"a,b", " a, b\r"},
		"path": {"a.pem", "“a.pem” "}, "name": {"n1", "n1\u00a0"}}
	namesAFile := regexp.MustCompile(`^(read (this|the password from this) file|file with|directory|certificate|key of --)`)
	eachFlag(rootCommand(), func(cmd *cobra.Command, f *pflag.Flag) {
		kind := strings.TrimRight(f.Value.Type(), "0123456789")
		switch {
		case kind == "string" && (pathFlag.MatchString(f.Name) || namesAFile.MatchString(f.Usage)):
			kind = "path"
		case kind == "string" && flagKinds[f.Name] != "":
			kind = "name"
		case kind == "string", kind == "stringArray", kind == "func", f.Annotations[asTyped] != nil:
			return // free text, or a value that its command parses
		}
		pair, known := forms[kind]
		if !known {
			t.Errorf("%s --%s has the type %s: use a flag of package input", cmd.CommandPath(), f.Name, kind)
			return
		}
		var got [2]string
		for i, text := range pair {
			if list, ok := f.Value.(pflag.SliceValue); ok {
				_ = list.Replace(nil) // never fails
			}
			flags := pflag.NewFlagSet("", pflag.ContinueOnError)
			flags.AddFlag(f)
			if err := cmp.Or(flags.Set(f.Name, text), cleanFlags(flags)); err != nil {
				t.Errorf("%s: %v", cmd.CommandPath(), err)
			}
			got[i] = f.Value.String()
		}
		if got[0] != got[1] {
			t.Errorf("%s --%s: %q gives %s, but %q gives %s", cmd.CommandPath(), f.Name, pair[0], got[0], pair[1], got[1])
		}
	})
}

const hostileText = "a\x1b[2J\u009b\u202e\r\nFORGED"

// clientFields are the fields of responses that may contain a client's text.
var clientFields = regexp.MustCompile(`^(Group|Protocol|InstanceID|Client\w*|Software\w*|Member|Principal|User|Host|` +
	`Message|Subject|Hint|Summary|Symptoms|Reason)$`)

// hostile fills v. Each list gets one element. Every string gets control characters, and a client's also a line break.
func hostile(v reflect.Value, byClient bool) {
	switch v.Kind() {
	case reflect.String:
		text, _, _ := strings.Cut(hostileText, "\n")
		if byClient {
			text = hostileText
		}
		v.SetString(text)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		hostile(v.Elem(), byClient)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		hostile(v.Index(0), byClient)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				ofMember := v.Type() == reflect.TypeFor[adminapi.GroupMember]() && field.Name == "ID"
				hostile(value, ofMember || clientFields.MatchString(field.Name))
			}
		}
	}
}

func checkDrawn[T any](t *testing.T, draw func(io.Writer, T)) {
	t.Helper()
	var v T
	hostile(reflect.ValueOf(&v).Elem(), false)
	for _, format := range []string{"table", "json"} {
		var out strings.Builder
		cmd := new(cobra.Command)
		cmd.SetOut(&out)
		err := (&options{output: format}).print(cmd, v, func(w io.Writer) { draw(w, v) })
		if got := out.String(); err != nil || strings.ContainsAny(got, "\x1b\u009b\u202e\r") ||
			regexp.MustCompile(`\n *FORGED`).MatchString(got) || !strings.Contains(got, `\nFORGED`) {
			t.Errorf("%T as %s: %v\n%q", v, format, err, got)
		}
	}
}

func TestOutput_ClientTextNeverControlsTheTerminal(t *testing.T) {
	checkDrawn(t, drawGroups)
	checkDrawn(t, drawGroup)
	checkDrawn(t, func(w io.Writer, c []adminapi.KafkaClient) { drawClients(w, c, time.Now()) })
	checkDrawn(t, drawACLs)
	checkDrawn(t, drawDeletedUser)
	checkDrawn(t, func(w io.Writer, s *adminapi.Status) { drawStatus(w, s, nil, true) })
	checkDrawn(t, func(w io.Writer, r []adminapi.Reason) { drawReasons(w, "reasons", r) })
}
