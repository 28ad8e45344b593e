package backup

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"
)

// volatileReason explains why the files at an absolute path, which need not exist yet, would be deleted when this node
// is restarted or replaced. It returns "" if they would not, or if the system does not list its mounts.
func volatileReason(path string) string {
	mounts, err := procfs.GetMounts()
	if err != nil {
		return ""
	}
	return volatileMount(mountOf(mounts, resolveExisting(path)), os.Getpid() == 1)
}

// volatileMount is volatileReason for a mount, which may be nil. ownsContainer says that the node is the first process
// of a container, whose mounts end with it.
func volatileMount(m *procfs.MountInfo, ownsContainer bool) string {
	switch {
	case m == nil:
	case strings.Contains(m.Root, "/systemd-private-"):
		return "the service's private temporary directory, which systemd deletes when the node stops"
	case strings.Contains(m.Root, "/kubernetes.io~empty-dir/"):
		return "an emptyDir volume, which Kubernetes deletes with the pod"
	case ownsContainer && m.FSType == "tmpfs" && m.Root == "/":
		return "a tmpfs of the container, which is deleted when the node stops"
	case ownsContainer && m.FSType == "overlay" && m.MountPoint == "/":
		return "the container's writable layer, which is deleted with the container"
	}
	return ""
}

// mountOf returns the mount that holds a resolved path, or nil. A later mount hides an earlier one at the same point.
func mountOf(mounts []*procfs.MountInfo, path string) (found *procfs.MountInfo) {
	path = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(path) // as the kernel does
	for _, m := range mounts {
		holds := strings.HasPrefix(path+"/", strings.TrimSuffix(m.MountPoint, "/")+"/")
		if holds && (found == nil || len(m.MountPoint) >= len(found.MountPoint)) {
			found = m
		}
	}
	return found
}

// resolveExisting returns the nearest ancestor of an absolute path that exists, or the path itself, without symbolic
// links.
func resolveExisting(path string) string {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			return resolved
		}
	}
	return path
}
