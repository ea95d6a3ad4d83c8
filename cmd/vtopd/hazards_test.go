package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// wantHazard expects a hazard with a text, or none for an empty text.
func wantHazard(t *testing.T, flags, want string) {
	t.Helper()
	c, _ := loadArgs(t, nil, strings.Fields("--node-id n1 --throwaway "+flags)...) // the certificates don't exist
	err := errors.Join(c.Hazards()...)
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", flags, err, want)
	}
}

func TestHazards_OpenKafkaListener(t *testing.T) {
	const (
		remedy = "open with --kafka-allow-anonymous"
		public = "--kafka-addr 10.0.0.1:9092 "
		tls    = public + "--kafka-tls-cert c --kafka-tls-key k --kafka-tls-ca a "
		two    = "--kafka-addr 10.0.0.1:1,10.0.0.1:2 --kafka-listener-settings 1:kafka-sasl-mechanisms=SCRAM-SHA-256"
	)
	for _, row := range [][2]string{
		{"", ""}, {"--kafka-addr localhost:1", ""}, {"--kafka-addr [::1]:1", ""},
		{public, remedy}, {"--kafka-addr n1.example.com:1", remedy},
		{"--kafka-addr :1 --kafka-advertise 127.0.0.1:1", remedy}, {"--kafka-addr [::]:1 --kafka-advertise n1:1", remedy},
		{public + "--allow-plaintext", remedy}, {public + "--kafka-allow-anonymous", ""},
		{public + "--kafka-sasl-mechanisms SCRAM-SHA-512", ""},
		{tls, remedy}, {tls + "--kafka-allow-plaintext", remedy}, {tls + "--kafka-client-auth request", remedy},
		{tls + "--kafka-client-auth Require", ""},
		{two, "2:kafka-allow-anonymous=true"}, {two + ",2:kafka-allow-anonymous=true", ""},
		{public + "--kafka-sasl-mechanisms PLAIN --kafka-listener-settings 1:kafka-sasl-mechanisms=", remedy},
	} {
		wantHazard(t, row[0], row[1])
	}
}

func TestHazards_StoreOverlapsTheNode(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := errors.Join(os.Mkdir("data", 0o700), os.Symlink("data", "link"), os.Symlink("new/x", "dangling"),
		os.Symlink(t.TempDir(), "data/away")); err != nil {
		t.Fatal(err)
	}
	const inside = "is inside --data-dir"
	for _, row := range [][2]string{
		{"--data-dir data --store data", inside}, {"--data-dir data/ --store file://" + dir + "/data/b", inside},
		{"--data-dir data --store x/../data/b", inside}, {"--data-dir data --store link/a/b", inside},
		{"--data-dir link --store data/b", inside}, {"--data-dir new --store dangling", inside},
		{"--data-dir data --store data/away", inside}, {"--data-dir data --store .", "contains --data-dir"},
		{"--data-dir data --store j/b --journal-dir " + filepath.Join(dir, "j"), "is inside --journal-dir"},
		{"--data-dir data --store data2", ""}, {"--data-dir new/a --store new/b", ""}, {"--data-dir data", ""},
	} {
		wantHazard(t, row[0], row[1])
	}
}
