package system

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster/backup"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/datacmd"
	"vertebra/lab/labbucket"
)

func TestBackupScheduleKeepsOmittedSettings(t *testing.T) {
	t.Parallel()
	current := backup.Schedule{Archive: "/backups", Every: 2 * datacmd.Day, Keep: 365 * datacmd.Day, Rate: 1 << 20, VerifyEvery: 7 * datacmd.Day}
	var posted atomic.Pointer[backup.Schedule]
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var s backup.Schedule
		_ = json.NewDecoder(r.Body).Decode(&s) // a GET has no body
		var response any = backup.Report{Plan: backup.Plan{Schedule: &current}}
		switch path.Base(r.URL.Path) {
		case "expired":
			response = adminapi.ExpiredBackups{Count: int((current.Keep - s.Keep) / current.Every)}
		case "schedule":
			posted.Store(&s)
		}
		_ = json.NewEncoder(w).Encode(response)
	}))
	defer node.Close()
	w := &pageWalk{t: t, admin: node.Listener.Addr().String()}
	for _, c := range []struct {
		flags, prints string
		change        func(*backup.Schedule) // nil if the command is rejected
	}{
		{"--every 6h", "last 365d", func(s *backup.Schedule) { s.Every = 6 * time.Hour }},
		{"--rate off --verify-every off", "is off", func(s *backup.Schedule) { s.Rate, s.VerifyEvery = 0, -1 }},
		{"--append-only", "backup prune", func(s *backup.Schedule) { s.AppendOnly = true }},
		{"--keep 361d", "deletes 2 ", func(s *backup.Schedule) { s.Keep = 361 * datacmd.Day }},
		{"--keep 6m", "would delete 182 backups", nil},
		{"--keep 6m --yes", "deletes 182 ", func(s *backup.Schedule) { s.Keep = 6 * time.Minute }},
		{"--verify-every daily", "such as 6h", nil},
	} {
		status, out := w.run("", strings.Fields("backup schedule /backups "+c.flags)...)
		got, want := posted.Swap(nil), current
		ok := status == cli.ExitUsage && got == nil
		if c.change != nil {
			c.change(&want)
			ok = status == 0 && *got == want
		}
		if !ok || !strings.Contains(out, c.prints) {
			t.Errorf("%s: status %d, schedule %+v: %s", c.flags, status, got, out)
		}
	}
}

// The archive was written by release cf75521b. It has a full and an incremental backup, each followed by shipped log.
// points.json lists the synthetic patients that were registered meanwhile, each with a time before the next one was.
func TestBackupsOfThePreviousReleaseRestore(t *testing.T) {
	t.Parallel()
	w, dir := &pageWalk{t: t}, t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/archive-cf75521b")); err != nil {
		t.Fatal(err)
	}
	var points []struct{ Patient, Time string }
	content, err := os.ReadFile(filepath.Join(dir, "points.json"))
	if err != nil || json.Unmarshal(content, &points) != nil || len(points) != 3 {
		t.Fatalf("%s: %v", content, err)
	}
	if out := w.must("backup", "verify", dir); strings.Count(out, "is whole") != 2 {
		t.Error(out)
	}
	for i, at := range points {
		for j, p := range points {
			status, out := w.run(p.Patient, "backup", "person", dir, "--at", at.Time)
			if found := status == 0 && strings.Contains(out, p.Patient); found != (j <= i) {
				t.Errorf("patient %d at point %d: status %d: %s", j, i, status, out)
			}
		}
	}
	for _, at := range []string{points[0].Time, ""} {
		data := filepath.Join(t.TempDir(), "data")
		w.must("backup", "restore", dir, "--at", at, "--data", data, "--node-id", "n1", "--dc", "dc1")
		if out, err := exec.Command(builtBinary(t), "check", "--data", data).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
}

// A schedule ships to a real S3 server, resumes after its node is killed, and is pruned by the command.
func TestABucketWithASchedule(t *testing.T) {
	bucket := "s3://" + labbucket.Bucket + "?endpoint=" + labbucket.Start(t)
	w, data, file := &pageWalk{t: t, binary: builtBinary(t)}, t.TempDir(), filepath.Join(t.TempDir(), "patient")
	if err := os.WriteFile(file, []byte(restrictedPerson+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	node := startServe(t, w.binary, data)
	w.admin = node.admin
	awaitLong(t, "the schedule is accepted", func() bool {
		status, _ := w.run("", "backup", "schedule", bucket, "--append-only")
		return status == 0
	})
	checkPatient := func() {
		t.Helper()
		if status, out := w.run("9990000042", "backup", "person", bucket, "--at", w.shipped()); status != 0 {
			t.Fatal(out)
		}
	}
	w.shipped()
	w.must("load", file, "--grpc", node.grpc, "--application", "test")
	checkPatient()
	node.Kill()
	w.admin = startServe(t, w.binary, data).admin
	checkPatient()
	w.must("backup", "create", bucket, "--full")
	if out := w.must("backup", "prune", bucket, "--keep", "1ms", "--dry-run"); !strings.Contains(out, "expired backups: 1;") {
		t.Error(out)
	}
	if out := w.must("backup", "prune", bucket, "--keep", "1ms"); !strings.Contains(out, "deleted backups: 1;") {
		t.Error(out)
	}
	checkPatient()
	w.must("backup", "verify", bucket)
}
