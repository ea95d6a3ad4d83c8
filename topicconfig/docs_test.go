package topicconfig

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

func TestDocs_Settings(t *testing.T) {
	rows := [][]string{{"setting", "default", "allowed", "meaning"}}
	var unused [][]string // keys that have no effect for the same reason share a row
	byReason := map[string][]string{}
	short := strings.NewReplacer(" to "+unlimited, " or more", unlimited, "no limit", "-9223372036854775808 to "+
		unlimited, "any number")
	for _, name := range Names() {
		k, _ := Lookup(name)
		switch row := byReason[k.Doc]; {
		case !strings.HasPrefix(k.Doc, "No effect"):
			rows = append(rows, []string{"`" + name + "`", short.Replace(k.Default), short.Replace(k.Allowed()), k.Doc})
		case row != nil:
			row[0] += ", `" + name + "`"
		default:
			byReason[k.Doc] = []string{"`" + name + "`", "–", "–", k.Doc}
			unused = append(unused, byReason[k.Doc])
		}
	}
	doctest.Table(t, doctest.Reference, "topic settings", append(rows, unused...))
}
