package machine

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/procfs"
)

func TestCgroupLimits(t *testing.T) {
	type files = map[string]string
	const period = "pod/node/cpu.cfs_period_us"
	for _, test := range []struct {
		name, fsType, root string
		files              files
		cores              int
		high               uint64
	}{
		{"no files", "cgroup2", "/", nil, 0, 0},
		{"unlimited", "cgroup2", "/", files{"pod/node/cpu.max": "max 100000\n", "pod/node/memory.high": "max\n"}, 0, 0},
		{"one core", "cgroup2", "/", files{"pod/node/cpu.max": "100000 100000\n"}, 1, 0},
		{"rounded up", "cgroup2", "/", files{"pod/node/cpu.max": "250000 100000\n"}, 3, 0},
		{"lower on the parent", "cgroup2", "/", files{"pod/node/cpu.max": "400 100", "pod/cpu.max": "50 100"}, 1, 0},
		{"memory.high", "cgroup2", "/", files{"pod/node/memory.high": "max", "pod/memory.high": "4096\n"}, 0, 4096},
		{"only the container is mounted", "cgroup2", "/pod/node", files{"cpu.max": "200 100"}, 2, 0},
		{"another cgroup is mounted", "cgroup2", "/other", files{"cpu.max": "200 100"}, 0, 0},
		{"malformed", "cgroup2", "/", files{"cpu.max": "100 0", "pod/cpu.max": "100", "memory.high": "much"}, 0, 0},
		{"v1", "cgroup", "/", files{"pod/node/cpu.cfs_quota_us": "150000\n", period: "100000\n"}, 2, 0},
		{"v1, unlimited", "cgroup", "/", files{"pod/node/cpu.cfs_quota_us": "-1\n", period: "100000\n"}, 0, 0},
	} {
		point := t.TempDir()
		if err := os.MkdirAll(filepath.Join(point, "pod", "node"), 0o700); err != nil {
			t.Fatal(err)
		}
		for name, content := range test.files {
			if err := os.WriteFile(filepath.Join(point, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c := cgroups{
			groups: []procfs.Cgroup{
				{HierarchyID: 3, Controllers: []string{"cpu", "cpuacct"}, Path: "/pod/node"}, {Path: "/pod/node"},
			},
			mounts: []*procfs.MountInfo{
				{FSType: test.fsType, Root: test.root, MountPoint: point, SuperOptions: map[string]string{"cpu": ""}},
			},
		}
		if high, _ := c.memoryHigh(); c.cpuQuota() != test.cores || high != test.high {
			t.Errorf("%s: %d cores and %d bytes, want %d and %d", test.name, c.cpuQuota(), high, test.cores, test.high)
		}
	}
}
