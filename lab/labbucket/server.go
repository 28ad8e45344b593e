package labbucket

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"vertebra/lab/freeport"
	"vertebra/lab/launch"
)

// The server's credentials and its only bucket.
const (
	accessKey = "vertebra-test"
	secretKey = "vertebra-test-secret"
	Bucket    = "backups"
)

// Start runs a server with one bucket until the test ends, and returns its endpoint. It sets the credentials in the
// environment, so the test must not be parallel. It skips the test if weed is not in PATH.
func Start(t *testing.T) (endpoint string) {
	t.Helper()
	program, err := exec.LookPath("weed")
	if err != nil {
		t.Skip("no S3 server to test against: install SeaweedFS, so that weed is in PATH")
	}
	dir, names := t.TempDir(), []string{"s3.port", "s3.port.grpc", "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc"}
	ports, err := freeport.Reserve(len(names))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ports.Close() })
	identities := fmt.Appendf(nil, `{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`, accessKey, secretKey)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), identities, 0o600); err != nil {
		t.Fatal(err)
	}
	server := exec.Command(program, "-logtostderr", "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-dir=.", "-master.volumeSizeLimitMB=64",
		"-volume.max=32", "-volume.minFreeSpace=0", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket="+filepath.Join(dir, "s"), "-filer.localSocket="+filepath.Join(dir, "f"))
	for i, name := range names {
		_, port, _ := net.SplitHostPort(ports.Addresses()[i])
		server.Args = append(server.Args, "-"+name+"="+port)
	}
	server.Dir, server.Env = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}
	log := filepath.Join(dir, "log")
	process, err := launch.StartLogged(server, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey, "AWS_SESSION_TOKEN": "", "AWS_REGION": "",
		"AWS_SHARED_CREDENTIALS_FILE": filepath.Join(dir, "none"),
	} {
		t.Setenv(name, value)
	}

	transport, err := minio.DefaultTransport(false)
	if err != nil {
		t.Fatal(err)
	}
	defer transport.CloseIdleConnections()
	client, err := minio.New(ports.Addresses()[0], &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: "us-east-1", MaxRetries: 1, Transport: transport})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for {
		if err = client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}); err == nil {
			return "http://" + ports.Addresses()[0]
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			output, _ := os.ReadFile(log)
			t.Fatalf("the S3 server does not start: %v\n%s", err, output)
		}
	}
}
