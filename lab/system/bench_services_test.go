package system

import (
	"path/filepath"
	"testing"
)

// Each of these benchmarks checks every response, and fails if one is wrong.
func TestServiceBenchmarksRun(t *testing.T) {
	t.Parallel()
	sandbox := startProcess(t, builtBinary(t), "dev", "--nodes", "1", "--patients", "40")
	runInProcess(t, "bench", "records", "--http", sandbox.http, "--grpc", sandbox.grpc, "--admin", sandbox.admin,
		"--patients", "40", "--load", "--clients", "1", "--warm-up", "0", "--seconds", "1")

	certs := filepath.Join(t.TempDir(), "certs")
	runInProcess(t, "certs", "dev", "--prescribers", "--out", certs, "--nodes", "n1")
	node := startProcess(t, builtBinary(t), "serve", "--node-id", "n1", "--dc", "leeds", "--access", "gateway",
		"--shards", "2", "--data", filepath.Join(t.TempDir(), "data"), "--bootstrap-expect", "1",
		"--peer", "127.0.0.1:0", "--gossip", "127.0.0.1:0",
		"--prescribers-ca", filepath.Join(certs, "prescribers-ca.pem"), "--prescribers-crl", filepath.Join(certs, "prescribers-crl.pem"))
	runInProcess(t, "bench", "prescriptions", "--http", node.http, "--people", "40", "--pharmacies", "4",
		"--held", "40", "--load", "--seconds", "0", "--prescriber-certs", certs)
}
