//go:build cluster

package backup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/transporttest"
)

const seaweedPackage = "seaweedfs=4.18"

// runSeaweed installs SeaweedFS from conda-forge, and runs it on loopback until the test ends. It returns a client
// of its S3 port, which has one empty bucket and accepts only the given key.
func runSeaweed(t testing.TB, bucket, keyID, secret string) (*minio.Core, error) {
	installed, err := external.CondaPrograms(seaweedPackage)
	if err != nil {
		return nil, err
	}
	dir, port := t.TempDir(), transporttest.FreePort(t)
	users := fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, keyID, secret)
	if err := os.WriteFile(filepath.Join(dir, "users.json"), []byte(users), 0o600); err != nil {
		return nil, err
	}
	// Without -ip, it listens on the machine's own address.
	args := strings.Fields("server -dir . -ip 127.0.0.1 -ip.bind 127.0.0.1 -s3.ip.bind 127.0.0.1 -master.telemetry=false " +
		"-master.volumeSizeLimitMB 1024 -volume.max 30 -s3 -s3.config users.json -s3.port.iceberg 0 -s3.port " + port)
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
		"filer.port.grpc", "s3.port.grpc"} {
		args = append(args, "-"+flag, transporttest.FreePort(t))
	}
	cmd := exec.Command(filepath.Join(installed, "weed"), args...)
	cmd.Dir, cmd.Env = dir, []string{}
	if _, err := external.Start(t, cmd, filepath.Join(dir, "log")); err != nil {
		return nil, err
	}
	client, err := minio.NewCore("127.0.0.1:"+port, &minio.Options{Creds: credentials.NewStaticV4(keyID, secret, ""),
		Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		return nil, err
	}
	return client, harness.Within(2*time.Minute, func() error {
		created := client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{})
		// The first write waits until the server has its volumes.
		if _, err := client.Client.PutObject(t.Context(), bucket, "ready", strings.NewReader("x"), 1,
			minio.PutObjectOptions{}); err != nil {
			return errors.Join(created, err)
		}
		return client.RemoveObject(t.Context(), bucket, "ready", minio.RemoveObjectOptions{})
	})
}
