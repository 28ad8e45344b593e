package machine

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// cgroups reads the limits for which neither the Go runtime nor package memlimit has a function. The zero value has no
// limits.
type cgroups struct {
	groups []procfs.Cgroup
	mounts []*procfs.MountInfo
}

// ownCgroups returns the cgroups of this process, or the zero value if the system does not report them.
func ownCgroups() (c cgroups) {
	if self, err := procfs.Self(); err == nil {
		c.groups, _ = self.Cgroups()
		c.mounts, _ = self.MountInfo()
	}
	return c
}

// dirs returns the directories whose limits apply for a controller: those of the process's cgroups and of their visible
// ancestors, in both versions of the hierarchy.
func (c cgroups) dirs(controller string) (dirs []string) {
	for _, group := range c.groups {
		for _, m := range c.mounts {
			_, mounted := m.SuperOptions[controller]
			v1 := m.FSType == "cgroup" && mounted && slices.Contains(group.Controllers, controller)
			v2 := m.FSType == "cgroup2" && group.HierarchyID == 0
			below, err := filepath.Rel(m.Root, group.Path)
			if !v1 && !v2 || err != nil || !filepath.IsLocal(below) {
				continue
			}
			for ; below != "."; below = filepath.Dir(below) {
				dirs = append(dirs, filepath.Join(m.MountPoint, below))
			}
			dirs = append(dirs, m.MountPoint)
		}
	}
	return dirs
}

// cpuQuota returns the smallest CPU quota in cores, rounded up, or 0 if there is none.
func (c cgroups) cpuQuota() int {
	var least uint64
	for _, dir := range c.dirs("cpu") {
		// Each version has a quota and a period, in one file or in two.
		limit := readLimits(dir, "cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us")
		if len(limit) == 2 && limit[0] > 0 && limit[1] > 0 {
			least = lowerLimit(least, (limit[0]-1)/limit[1]+1)
		}
	}
	return int(least)
}

// memoryHigh returns the smallest memory.high, above which the kernel throttles the process, or 0 if there is none. It
// is a memlimit.Provider.
func (c cgroups) memoryHigh() (least uint64, _ error) {
	for _, dir := range c.dirs("memory") {
		for _, limit := range readLimits(dir, "memory.high") {
			least = lowerLimit(least, limit)
		}
	}
	return least, nil
}

// readLimits returns the words of those files in dir that exist. A word such as "max" or "-1" means no limit, and
// becomes 0.
func readLimits(dir string, names ...string) (limits []uint64) {
	for _, name := range names {
		content, _ := os.ReadFile(filepath.Join(dir, name)) // a missing file sets no limit
		for word := range strings.FieldsSeq(string(content)) {
			limit, err := strconv.ParseUint(word, 10, 63)
			if err != nil {
				limit = 0
			}
			limits = append(limits, limit)
		}
	}
	return limits
}

// lowerLimit returns the lower of two limits, where 0 means no limit.
func lowerLimit(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
