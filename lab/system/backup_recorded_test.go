package system

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// A cluster without a schedule takes one backup, and is lost after some protections. A restore and a recovery must
// reapply them from the archive, but none that was lifted before the backup.
func TestProtectionsOutliveTheLastBackup(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	const restricted, lifted = "9990000042", "9990000050"
	dir := t.TempDir()
	folder, w := filepath.Join(dir, "backups"), &pageWalk{t: t, binary: builtBinary(t)}
	var node *process
	start := func(data string) {
		node = startProcess(t, w.binary, "dev", "--patients", "0", "--shards", "1", "--data", filepath.Join(dir, data))
		w.admin = node.admin
	}
	label := func(number, code string) {
		person := strings.NewReplacer(restricted, number, `"code":"R"`, `"code":"`+code+`"`).Replace(restrictedPerson)
		if err := os.WriteFile(filepath.Join(dir, "person"), []byte(person), 0o600); err != nil {
			t.Fatal(err)
		}
		w.must("load", filepath.Join(dir, "person"), "--grpc", node.grpc, "--force")
	}
	stop := func() {
		if _, err := node.stop(); err != nil {
			t.Fatal(err)
		}
	}

	start("live")
	label(restricted, "U")
	w.must("access", "app", "gone")
	w.must("backup", "create", folder)
	label(lifted, "U")
	label(lifted, "R")
	cluster := regexp.MustCompile(`cluster (\S+) as it was`).FindStringSubmatch(
		w.must("backup", "restore", folder, "--data", filepath.Join(dir, "none"), "--node-id", "n1", "--dc", "dc1", "--dry-run"))[1]
	var recorded []record.Protection
	awaitRecorded := func(count int) {
		awaitLong(t, "the archive has the protections", func() bool {
			a, err := archive.Open(folder, nil)
			if err == nil {
				recorded, err = a.Cluster(cluster).Protections(t.Context(), time.Time{}, nil, func(err error) { t.Error(err) })
			}
			return err == nil && len(recorded) >= count
		})
	}
	awaitRecorded(1)
	label(lifted, "U")
	w.must("backup", "create", folder)
	stop()
	if err := os.CopyFS(filepath.Join(dir, "recovered"), os.DirFS(filepath.Join(dir, "live"))); err != nil {
		t.Fatal(err)
	}

	// The archive is unreachable at first, which must neither fail a protection nor lose it.
	start("live")
	if err := os.Rename(folder, folder+".away"); err != nil {
		t.Fatal(err)
	}
	label(restricted, "R")
	w.must("access", "remove", "gone")
	awaitLong(t, "the status warns", func() bool {
		_, status := w.run("", "cluster", "status")
		return strings.Contains(status, "a restriction, opt-out or revocation is not recorded in "+folder)
	})
	if err := os.Rename(folder+".away", folder); err != nil {
		t.Fatal(err)
	}
	before := len(recorded)
	awaitRecorded(before + 2)
	node.Kill()
	for _, p := range recorded {
		if p.Table == record.Demographics && len(p.Body)+len(p.Attributes) > 4 {
			t.Errorf("the archive has more than the label: %q %q", p.Attributes, p.Body)
		}
	}

	restore := []string{"backup", "restore", folder, "--node-id", "n1", "--dc", "dc1"}
	for _, c := range []struct {
		data     string
		command  []string
		security string
		revoked  bool
	}{
		{"restored", restore, "R", true},
		{"exact", append(restore, "--exactly"), "U", false},
		{"recovered", []string{"recover", "--yes"}, "R", true},
	} {
		output := w.must(append(c.command, "--data", filepath.Join(dir, c.data))...)
		start(c.data)
		player := &transcriptPlayer{base: node.base(), names: map[string]string{}}
		const read = "> GET /Patient/%s\n< 200\nmeta.security.0.code = %q\n"
		player.runSteps(t, fmt.Sprintf(read+read, restricted, c.security, lifted, "U"))
		if strings.Contains(w.must("access", "list"), "gone") == c.revoked || strings.Contains(output, restricted) {
			t.Errorf("%s: the application is wrong, or the output names a patient:\n%s", c.data, output)
		}
		stop()
	}
}
