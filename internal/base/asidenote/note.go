// Package asidenote has the format of the notes that say why a directory is in store/aside, and who may delete it.
package asidenote

import "strings"

// Note describes one directory. A note of an earlier release has only a Cause.
type Note struct {
	Cause string
	// Automatic lets the node delete the directory without being asked, once its records are safe.
	Automatic bool
	// OldCopy says that the disk counted as an old copy, so the records may be from another history than the cluster's.
	OldCopy bool
	// Kept says why the directory stays. It is stored, because retention removes the evidence from the metadata.
	Kept string
	// Inherited is true if this process has set aside a replica of an earlier one. It is not stored.
	Inherited bool
}

// The lines that can follow the cause.
const (
	automaticLine = "delete: automatically"
	oldCopyLine   = "disk: old copy"
	keptPrefix    = "keep: "
)

// Encode returns the text of the note's file.
func (n Note) Encode() []byte {
	lines := []string{oneLine(n.Cause)}
	if n.Automatic {
		lines = append(lines, automaticLine)
	}
	if n.OldCopy {
		lines = append(lines, oldCopyLine)
	}
	if n.Kept != "" {
		lines = append(lines, keptPrefix+oneLine(n.Kept))
	}
	return []byte(strings.Join(lines, "\n") + "\n")
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// Decode accepts any text. A line that it does not know may be a damaged reason to keep the directory, so it counts as
// one.
func Decode(data []byte) Note {
	cause, rest, _ := strings.Cut(string(data), "\n")
	n := Note{Cause: oneLine(cause)}
	for line := range strings.Lines(rest) {
		switch line = oneLine(line); line {
		case "":
		case automaticLine:
			n.Automatic = true
		case oldCopyLine:
			n.OldCopy = true
		default:
			n.Kept = strings.TrimPrefix(line, keptPrefix)
		}
	}
	return n
}
