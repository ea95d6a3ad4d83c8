package objstore

import (
	"cmp"
	"fmt"

	"github.com/vtop-log/vtop/internal/base/input"
)

// regionOf returns the region that AWS's variables name, or "".
func regionOf(variable func(string) string) string {
	return cmp.Or(input.Clean(variable("AWS_REGION")), input.Clean(variable("AWS_DEFAULT_REGION")))
}

// checkVariables refuses the values that could only be ignored.
func checkVariables(variable func(string) string) error {
	for _, name := range []string{"AWS_REGION", "AWS_DEFAULT_REGION"} {
		if region := input.Clean(variable(name)); region != "" && !regionName.MatchString(region) {
			return fmt.Errorf("invalid %s %.40q: want a name such as eu-west-1, or unset the variable", name, region)
		}
	}
	if file := input.Path(variable("AWS_CONFIG_FILE")); file != "" {
		if _, err := input.ReadText(file); err != nil {
			return fmt.Errorf("can't read AWS_CONFIG_FILE: %w; correct the variable, or unset it", err)
		}
	}
	return nil
}
