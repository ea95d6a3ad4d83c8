package auth

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Rules map the subject of a client certificate to a principal. The first rule that matches applies. Without rules,
// the name of the principal is the subject.
type Rules []rule

// rule is DEFAULT if pattern is nil.
type rule struct {
	pattern  *regexp.Regexp
	template string // for Regexp.Expand
	toCase   string // "L", "U" or empty
}

var (
	ruleSyntax = regexp.MustCompile(`^\s*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,\s*|$)`)
	// replacementPart matches an escaped character or a reference to a group.
	replacementPart = regexp.MustCompile(`\\.|\$\{\w+\}|\$\d*`)
)

// ParseRules reads the syntax of Kafka's ssl.principal.mapping.rules: a list, separated by commas, of DEFAULT and
// RULE:pattern/replacement/ with an optional L or U for lower or upper case.
func ParseRules(text string) (rules Rules, err error) {
	for text = strings.TrimSpace(text); text != ""; {
		m := ruleSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("rule %.100q: want DEFAULT, or RULE:pattern/replacement/ with an optional L or U", text)
		}
		var r rule
		if strings.HasPrefix(strings.TrimSpace(m[0]), "RULE:") {
			if r, err = newRule(m[1], m[2], m[3]); err != nil {
				return nil, fmt.Errorf("rule %.100q: %w", m[0], err)
			}
		}
		rules, text = append(rules, r), text[len(m[0]):]
	}
	return rules, nil
}

func newRule(pattern, replacement, toCase string) (r rule, err error) {
	if _, err := regexp.Compile(pattern); err != nil { // on its own, so that it cannot close the group around it
		return r, err
	}
	if r.pattern, err = regexp.Compile(`^(?:` + pattern + `)$`); err != nil {
		return r, err
	}
	r.toCase = toCase
	r.template = replacementPart.ReplaceAllStringFunc(replacement, func(part string) string {
		if part[0] == '\\' {
			return strings.ReplaceAll(part[1:], "$", "$$")
		}
		group := strings.Trim(part, "${}")
		n, notNumber := strconv.Atoi(group)
		if notNumber != nil && r.pattern.SubexpIndex(group) < 0 || n > r.pattern.NumSubexp() {
			err = fmt.Errorf("%s is not a group of the pattern", part)
		}
		return "${" + group + "}"
	})
	return r, err
}

// name returns the name of the principal for a subject.
func (rules Rules) name(subject string) (string, bool) {
	for _, r := range rules {
		if r.pattern == nil {
			return subject, true
		}
		match := r.pattern.FindStringSubmatchIndex(subject)
		if match == nil {
			continue
		}
		name := string(r.pattern.ExpandString(nil, r.template, subject, match))
		switch r.toCase {
		case "L":
			name = changeCase(name, unicode.ToLower)
		case "U":
			name = changeCase(name, unicode.ToUpper)
		}
		return name, true
	}
	return subject, len(rules) == 0
}

// Identify returns the identity of a verified client certificate.
func (rules Rules) Identify(leaf *x509.Certificate) (*Identity, *Failure) {
	subject, err := subjectText(leaf.RawSubject)
	if err != nil {
		return nil, failure("", err.Error())
	}
	name, ok := rules.name(subject)
	if !ok {
		return nil, failure(subject, "no principal rule matches the subject of the client certificate")
	}
	principal, err := principalOf(name)
	if err != nil {
		return nil, failure(subject, err.Error())
	}
	return &Identity{Principal: principal}, nil
}

// ChainsExpire returns the time from which none of a client's verified chains is valid.
func ChainsExpire(chains [][]*x509.Certificate) (last time.Time) {
	for _, chain := range chains {
		first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(last) {
			last = first.NotAfter
		}
	}
	return last
}

// attributeNames has the attribute types that RFC 2253 writes by name.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
	"2.5.4.11": "OU", "0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// attributeSET is one part of a subject. Package asn1 needs the suffix SET.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// subjectText writes a subject as Kafka does (RFC 2253), so that existing rules and ACLs apply. pkix.Name.String would
// reorder the attributes, and has no names for DC and UID.
func subjectText(der []byte) (string, error) {
	var sets []attributeSET
	if rest, err := asn1.Unmarshal(der, &sets); err != nil || len(rest) > 0 {
		return "", errors.New("the subject of the client certificate is malformed")
	}
	var parts []string
	for _, set := range slices.Backward(sets) {
		var attributes []string
		for _, a := range set {
			var value string
			name, named := attributeNames[a.Type.String()]
			if !named {
				name = a.Type.String()
			}
			if _, err := asn1.Unmarshal(a.Value.FullBytes, &value); named && err == nil {
				attributes = append(attributes, name+"="+escapeValue(value))
			} else {
				attributes = append(attributes, fmt.Sprintf("%s=#%x", name, a.Value.FullBytes))
			}
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ","), nil
}

// escapeValue keeps a value from looking like several attributes.
func escapeValue(value string) string {
	var out strings.Builder
	start, end := len(value)-len(strings.TrimLeft(value, " ")), len(strings.TrimRight(value, " "))
	for i := range len(value) {
		if strings.IndexByte(`,=+<>#;"\`, value[i]) >= 0 || i < start || i >= end {
			out.WriteByte('\\')
		}
		out.WriteByte(value[i])
	}
	return out.String()
}

// changeCase never turns another letter into an ASCII one. Otherwise a name with a dotted capital I could become admin.
func changeCase(name string, to func(rune) rune) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII && to(r) <= unicode.MaxASCII {
			return r
		}
		return to(r)
	}, name)
}
