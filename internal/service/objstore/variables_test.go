package objstore

import (
	"path/filepath"
	"strings"
	"testing"
)

// Opening a bucket makes no request.
func TestOpen_RefusesInvalidVariables(t *testing.T) {
	dir := t.TempDir()
	good := save(t, filepath.Join(dir, "good"), keyLines)
	bad := save(t, filepath.Join(dir, "bad"), keyLines+"region = eu west\n")
	config := save(t, filepath.Join(dir, "config"), "[default]\nregion = EU (Ireland)\n")
	wide := save(t, filepath.Join(dir, ".aws", "config"), "#\x00\n\x00")
	for _, c := range []struct {
		file      string
		identity  bool
		variables []string
		want      string
	}{
		{good, false, []string{"AWS_REGION", "eu west 1"}, `AWS_REGION "eu west 1"`},
		{good, false, []string{"AWS_DEFAULT_REGION", "s3.amazonaws.com"}, `AWS_DEFAULT_REGION "s3.amazonaws.com"`},
		{bad, false, nil, "invalid region in the file with the keys"},
		{good, false, []string{"AWS_CONFIG_FILE", config}, "invalid region in " + config},
		{good, false, []string{"HOME", dir, "AWS_PROFILE", "default"}, wide + " has a zero byte"},
		{good, false, []string{"AWS_CONFIG_FILE", config + "s"}, "AWS_CONFIG_FILE"},
		{"", false, []string{"AWS_ACCESS_KEY_ID", "id", "AWS_SHARED_CREDENTIALS_FILE", good}, "AWS_SECRET_ACCESS_KEY"},
		{"", false, []string{"AWS_SECRET_ACCESS_KEY", "s", "AWS_SHARED_CREDENTIALS_FILE", good}, "AWS_ACCESS_KEY_ID"},
		{"", true, []string{"AWS_EC2_METADATA_DISABLED", "ture"}, "AWS_EC2_METADATA_DISABLED"},
		{"", true, []string{"AWS_EC2_METADATA_DISABLED", "1"}, "forbids"},
		{good, false, []string{"AWS_ACCESS_KEY_ID", "id", "AWS_REGION", " eu-west-1\r"}, ""},
	} {
		at, _ := Parse("s3://backups?endpoint=http://127.0.0.1:1")
		opt, err := Access(c.file, c.identity, variables(c.variables...))
		if err == nil {
			_, err = Open(at, opt)
		}
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.variables, err, c.want)
		}
	}
}
