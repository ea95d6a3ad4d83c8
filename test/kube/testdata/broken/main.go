// Command broken is a vtopd that accepts its settings, but cannot start.
package main

import (
	"log"
	"os"
	"slices"
)

func main() {
	if !slices.Contains(os.Args, "--check-config") {
		log.Fatal("this build is broken")
	}
}
