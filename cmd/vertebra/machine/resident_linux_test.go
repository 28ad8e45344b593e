package machine

import (
	"os"
	"runtime/debug"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestGoLimit(t *testing.T) {
	b := Budget{Total: 8000 * mib, Go: 4400 * mib}
	for _, test := range []struct {
		name                string
		outside, live, want int64 // MiB
	}{
		{"within the estimate", 2000, 1000, 4400},
		{"above the estimate", 3900, 1000, 3600},
		{"large live heap", 3900, 2000, 4000},
		{"live heap near the limit", 3900, 4000, 4400},
		{"outside larger than the budget", 9000, 100, 2200},
	} {
		if got := b.goLimit(usage{outside: test.outside * mib, live: test.live * mib}); got != test.want*mib {
			t.Errorf("%s: %d MiB, want %d", test.name, got/mib, test.want)
		}
	}
}

func TestLimitResidentFollowsMemoryOutsideGo(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	debug.FreeOSMemory() // otherwise the runtime could release untouched pages between two measurements
	synctest.Test(t, func(t *testing.T) {
		go Budget{Total: 64 << 30, Go: 64 << 30}.limitResident(t.Context(), func() limits { return limits{} })
		nextLimit := func() int64 {
			time.Sleep(residentInterval)
			synctest.Wait()
			return debug.SetMemoryLimit(-1)
		}
		before := nextLimit()
		mapped, err := syscall.Mmap(-1, 0, 256*mib, syscall.PROT_READ|syscall.PROT_WRITE,
			syscall.MAP_ANON|syscall.MAP_PRIVATE|syscall.MAP_POPULATE)
		if err != nil {
			t.Fatal(err)
		}
		during := nextLimit()
		if err := syscall.Munmap(mapped); err != nil {
			t.Fatal(err)
		}
		if after := nextLimit(); before-during < 128*mib || after-during < 128*mib {
			t.Errorf("limits of %d, %d and %d MiB before, with and after a mapping of 256 MiB", before/mib, during/mib, after/mib)
		}
	})
}

func TestMappedFilesAreReclaimable(t *testing.T) {
	program, err := os.Open("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	var disk syscall.Statfs_t
	const tmpfs = 0x01021994
	if syscall.Fstatfs(int(program.Fd()), &disk) != nil || disk.Type == tmpfs {
		t.Skip("the test program is not on a disk")
	}
	before := unreclaimable()
	for range 128 {
		mapped, err := syscall.Mmap(int(program.Fd()), 0, mib, syscall.PROT_READ, syscall.MAP_SHARED|syscall.MAP_POPULATE)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Munmap(mapped) })
	}
	if grown := unreclaimable() - before; before == 0 || grown > 64*mib {
		t.Errorf("128 MiB of mapped files add %d MiB to %d MiB", grown/mib, before/mib)
	}
}
