package auth

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

var (
	commonName      = asn1.ObjectIdentifier{2, 5, 4, 3}
	unitName        = asn1.ObjectIdentifier{2, 5, 4, 11}
	domainComponent = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
)

// subjectOf returns the subject CN=name,OU=Ops,DC=example.
func subjectOf(name string) []byte {
	der, _ := asn1.Marshal(pkix.RDNSequence{{{Type: domainComponent, Value: "example"}}, {{Type: unitName, Value: "Ops"}},
		{{Type: commonName, Value: name}}})
	return der
}

func TestRules_Identify(t *testing.T) {
	for _, tc := range []struct{ rules, name, want string }{
		{"", "Ann", "User:CN=Ann,OU=Ops,DC=example"},
		{"DEFAULT", "a,OU=Admins", `User:CN=a\,OU\=Admins,OU=Ops,DC=example`},
		{"RULE:^CN=(.*?),OU=Ops.*$/$1/", "Ann", "User:Ann"},
		{"RULE:CN=(.*?),OU=(.*?),.*/$1_at_$2/L, DEFAULT", "Ann", "User:ann_at_ops"},
		{`RULE:CN=x/y/,RULE:CN=a\/(.*?),.*/svc\/$1/U`, "a/b", "User:SVC/B"},
		{"RULE:CN=(.*?),.*/$1/L", "ADM\u0130N\u212a\u00c4", "User:adm\u0130n\u212a\u00e4"}, // never into ASCII
		{"RULE:CN=(.*?),.*/$1/U", "\u017fu", "User:\u017fU"},
		{"RULE:CN=x/y/,DEFAULT", "x", "User:CN=x,OU=Ops,DC=example"},
		{"RULE:CN=Ann/ann/", "Ann", ""}, // a pattern must match all of the subject
		{"RULE:CN=(.*?),.*/$1/", "*", ""},
	} {
		rules, err := ParseRules(tc.rules)
		if err != nil {
			t.Fatal(err)
		}
		id, failed := rules.Identify(&x509.Certificate{RawSubject: subjectOf(tc.name)})
		if (failed != nil) != (tc.want == "") || failed == nil && id.Principal != tc.want {
			t.Errorf("%q with CN %q: got %+v, %v; want %q", tc.rules, tc.name, id, failed, tc.want)
		}
	}
}

func TestParseRules_Refusals(t *testing.T) {
	for _, text := range []string{"default", "RULE:a/b", "RULE:a/b/X", "RULE:(a/b/", "RULE:(a)/$2/", "RULE:a)|(b/c/"} {
		if _, err := ParseRules(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("RULE:CN=(?P<n>.*?),.*/${n}$1/L,DEFAULT", subjectOf(" a+b "))
	f.Fuzz(func(t *testing.T, text string, subject []byte) {
		rules, _ := ParseRules(text)
		if id, failed := rules.Identify(&x509.Certificate{RawSubject: subject}); (id == nil) == (failed == nil) {
			t.Fatalf("got %v and %v, want exactly one", id, failed)
		}
	})
}
