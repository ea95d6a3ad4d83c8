package volatile

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// mount is a line of /proc/self/mountinfo. root is the directory of the device that appears at point, and upper the
// writable layer of an overlay.
type mount struct{ point, device, root, kind, source, upper string }

type mounts []mount

// readMounts returns no mounts on a system without that file.
func readMounts() mounts {
	text, _ := os.ReadFile("/proc/self/mountinfo")
	return parseMounts(string(text))
}

func parseMounts(text string) (out mounts) {
	for line := range strings.SplitSeq(text, "\n") {
		before, after, _ := strings.Cut(line, " - ")
		place, system := strings.Split(before, " "), strings.Split(after, " ")
		if len(place) < 5 || len(system) < 3 {
			continue
		}
		m := mount{point: unescape(place[4]), device: place[2], root: unescape(place[3]), kind: system[0],
			source: unescape(system[1])}
		for option := range strings.SplitSeq(system[2], ",") {
			if dir, ok := strings.CutPrefix(option, "upperdir="); ok {
				m.upper = unescape(dir)
			}
		}
		out = append(out, m)
	}
	return out
}

var escaped = regexp.MustCompile(`\\[0-3][0-7]{2}`)

func unescape(field string) string {
	return escaped.ReplaceAllStringFunc(field, func(code string) string {
		b, _ := strconv.ParseUint(code[1:], 8, 8)
		return string([]byte{byte(b)})
	})
}

// holding returns the innermost mount above a path without symbolic links. Of several at one point, the last wins.
func (t mounts) holding(path string) (found mount) {
	for _, m := range slices.Backward(t) {
		if strings.HasPrefix(path+"/", strings.TrimSuffix(m.point, "/")+"/") && len(m.point) > len(found.point) {
			found = m
		}
	}
	return found
}
