package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
)

func TestVolatileMounts(t *testing.T) {
	mounts := []*procfs.MountInfo{
		{Root: "/", MountPoint: "/", FSType: "ext4"},
		{Root: "/", MountPoint: "/var/tmp", FSType: "ext4"},
		{Root: "/var/tmp/systemd-private-1f-vertebra.service-Ab/tmp", MountPoint: "/var/tmp", FSType: "ext4"},
		{Root: "/", MountPoint: `/var/tmp/a\040share`, FSType: "nfs4"},
		{Root: "/var/lib/kubelet/pods/1f/volumes/kubernetes.io~empty-dir/tmp", MountPoint: "/scratch", FSType: "xfs"},
		{Root: "/", MountPoint: "/tmp", FSType: "tmpfs"},
		{Root: "/archive", MountPoint: "/archive", FSType: "tmpfs"},
	}
	for _, c := range []struct {
		path          string
		ownsContainer bool
		want          string
	}{
		{"/mnt/backups", true, ""},
		{"/var/tmp", false, "systemd"},
		{"/var/tmp/before-upgrade", false, "systemd"},
		{"/var/tmp2", false, ""},
		{"/var/tmp/a share/backups", false, ""},
		{"/scratch/backups", false, "emptyDir"},
		{"/tmp/backups", true, "tmpfs"},
		{"/tmp/backups", false, ""},
		{"/archive", true, ""}, // a directory of the host
	} {
		got := volatileMount(mountOf(mounts, c.path), c.ownsContainer)
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestAContainersWritableLayerIsVolatile(t *testing.T) {
	mounts := []*procfs.MountInfo{
		{Root: "/", MountPoint: "/", FSType: "overlay"},
		{Root: "/volumes/backups", MountPoint: "/backups", FSType: "ext4"},
		{Root: "/srv/archive", MountPoint: "/archive", FSType: "overlay"}, // a directory of a host that has an overlay
	}
	for path, want := range map[string]bool{"/mnt/backups": true, "/backups/spine": false, "/archive": false} {
		if got := volatileMount(mountOf(mounts, path), true); strings.Contains(got, "writable layer") != want {
			t.Errorf("%s: got %q", path, got)
		}
	}
	if got := volatileMount(mounts[0], false); got != "" {
		t.Errorf("outside a container of its own: got %q", got)
	}
}

func TestResolveExistingFollowsLinks(t *testing.T) {
	target, link := resolveExisting(t.TempDir()), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	if got := resolveExisting(filepath.Join(link, "not", "yet")); got != target {
		t.Errorf("got %s, want %s", got, target)
	}
}
