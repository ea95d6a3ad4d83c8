package repo

import (
	"log"
	"os"
	"testing"
)

// The tests name files by their paths in the repository.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
