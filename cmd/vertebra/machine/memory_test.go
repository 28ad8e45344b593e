package machine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	_ "unsafe" // for go:linkname
)

const mib = 1 << 20

// fromCgroup is memlimit.FromCgroup with the paths of /proc/self/mountinfo and /proc/self/cgroup as parameters.
//
//go:linkname fromCgroup github.com/KimMachineGun/automemlimit/memlimit.fromCgroup
func fromCgroup(mountInfoPath, cgroupPath string) (uint64, error)

func TestDetectMemory(t *testing.T) {
	const (
		v1, inV1 = "36 25 0:31 / ROOT rw - cgroup cgroup rw,memory\n", "4:memory:/pod/node\n"
		v2, inV2 = "30 23 0:26 / ROOT rw - cgroup2 cgroup2 rw\n", "0::/pod/node\n"
		limit    = "1048576000\n" // 1000 MiB
	)
	for _, test := range []struct {
		name, mounts, cgroup, file, content string
		machine, want                       int64 // MiB
	}{
		{"v2", v2, inV2, "pod/node/memory.max", limit, 8000, 900},
		{"v2, limit on the parent", v2, inV2, "pod/memory.max", limit, 8000, 900},
		{"v2, in a cgroup namespace", v2, "0::/\n", "memory.max", limit, 8000, 900},
		{"v1, only the container is mounted", strings.Replace(v1, " / ", " /pod/node ", 1), inV1, "memory.limit_in_bytes", limit, 8000, 900},
		{"v1 beside v2", v2 + v1, inV1 + inV2, "pod/node/memory.limit_in_bytes", limit, 8000, 900},
		{"v2, unlimited", v2, inV2, "pod/node/memory.max", "max\n", 8000, 7200},
		{"v1", v1, inV1, "pod/node/memory.limit_in_bytes", limit, 8000, 900},
		{"v1, unlimited", v1, inV1, "pod/node/memory.limit_in_bytes", "9223372036854771712\n", 8000, 7200},
		{"limit above the machine's memory", v2, inV2, "pod/node/memory.max", limit, 500, 450},
		{"malformed limit", v2, inV2, "pod/node/memory.max", "much\n", 8000, 7200},
		{"tiny limit", v2, inV2, "pod/node/memory.max", "4096\n", 8000, 256},
		{"nothing known", "", "", "other", "", 0, 4096},
	} {
		root := t.TempDir()
		if err := os.MkdirAll(filepath.Join(root, "pod", "node"), 0o700); err != nil {
			t.Fatal(err)
		}
		for name, content := range map[string]string{
			"mountinfo": strings.ReplaceAll(test.mounts, "ROOT", root), "cgroup": test.cgroup, test.file: test.content,
		} {
			if err := os.WriteFile(filepath.Join(root, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		limit := memoryLimit(
			func() (uint64, error) {
				return fromCgroup(filepath.Join(root, "mountinfo"), filepath.Join(root, "cgroup"))
			},
			func() (uint64, error) { return uint64(test.machine * mib), nil })
		if got := chooseTotal(0, limit); got != test.want*mib {
			t.Errorf("%s: %d MiB, want %d", test.name, got/mib, test.want)
		}
	}
}

func TestDivide(t *testing.T) {
	for _, want := range []Budget{
		{Total: 256 * mib, Cache: 32 * mib, MemTable: 8 * mib, Bodies: 32 * mib, Responses: 128 * mib, Go: 110 * mib},
		{Total: 2048 * mib, Cache: 384 * mib, MemTable: 64 * mib, Bodies: 256 * mib, Responses: 256 * mib, Go: 1048 * mib},
		{Total: 12288 * mib, Cache: 2048 * mib, MemTable: 64 * mib, Bodies: 256 * mib, Responses: 256 * mib, Go: 7824 * mib},
		{Total: 65536 * mib, Cache: 8192 * mib, MemTable: 256 * mib, Bodies: 256 * mib, Responses: 256 * mib, Go: 45776 * mib},
	} {
		if got := divide(want.Total, true); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if got := divide(want.Total, false); got.Go != want.Total/8*7 {
			t.Errorf("with the store on the heap, Go gets %d of %d bytes", got.Go, want.Total)
		}
	}
}

func TestParseMemory(t *testing.T) {
	for setting, want := range map[string]int64{"": 0, "256MiB": 256 << 20, "1.5 GiB": 3 << 29, "8GB": 8e9} {
		if got, err := ParseMemory(setting); got != want || err != nil {
			t.Errorf("%q: %d, %v; want %d", setting, got, err, want)
		}
	}
	for _, setting := range []string{"8", "0", "255MiB", "-1GiB", "half", "17TiB", "15EiB"} {
		if _, err := ParseMemory(setting); err == nil {
			t.Errorf("%q was accepted", setting)
		}
	}
}

func TestSmallHeapIsCollectedLessOften(t *testing.T) {
	for _, test := range []struct {
		budget, live int64
		want         int
	}{
		{16 << 30, 0, 2000},
		{16 << 30, 50 << 20, 1000},
		{16 << 30, 1 << 30, gcPercent},
		{4 << 30, 50 << 20, 500},
		{MinMemory, 20 << 20, gcPercent},
	} {
		if got := (Budget{Go: test.budget}).growthPercent(usage{live: test.live}); got != test.want {
			t.Errorf("a heap of %d bytes in %d grows by %d%%, want %d%%", test.live, test.budget, got, test.want)
		}
	}
}

func TestTightHeapBorrowsTheUnusedReserve(t *testing.T) {
	budget := divide(MinMemory, true)
	for _, test := range []struct{ outside, live, want int64 }{ // MiB
		{80, 20, 110}, {80, 40, 120}, {80, 70, 144}, {120, 70, 110}, {-100, 70, 110},
	} {
		if got := budget.goLimit(usage{test.outside * mib, test.live * mib}); got != test.want*mib {
			t.Errorf("%+v: the limit is %d MiB", test, got/mib)
		}
	}
}
