package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// machine describes the host's resources. A zero field is unknown and is not checked.
type machine struct {
	// OpenFiles is the limit on open file descriptors.
	OpenFiles uint64
	// FreeBytes is the free space on the data disk.
	FreeBytes uint64
	// ClockSource is the kernel's clock source.
	ClockSource string
	Now         time.Time
}

// Recommended and minimum resources. A node does not start below the minimum.
const (
	// The store may open a quarter of the files or a thousand, and each client needs a connection.
	RecommendedOpenFiles, openFilesLeast = 65_536, 1_024
	// Compacting a large shard during a snapshot transfer needs temporary space.
	freeBytesWanted, freeBytesLeast = 10 << 30, 256 << 20
)

// errMachine means that the host cannot run a node.
var errMachine = errors.New("this machine does not meet the minimum requirements")

// quickClocks returns the clock sources that can be read without a system call. Each request reads the clock several
// times, which costs a microsecond each with acpi_pm or hpet.
func quickClocks() []string {
	return []string{"tsc", "kvm-clock", "arch_sys_counter", "hyperv_clocksource_tsc_page", "hyperv_clocksource", "xen", "riscv_clocksource", "timebase", "tod"}
}

// Check inspects the host and the disk of the given data directory. It logs a warning for each resource below the
// recommended level, and returns an error for any below the minimum.
func Check(data string, log *slog.Logger) error {
	return check(read(data, time.Now()), log)
}

func check(m machine, log *slog.Logger) error {
	var errs []error
	scarce := func(what string, have, wanted, least uint64) {
		switch {
		case have > 0 && have < least:
			errs = append(errs, fmt.Errorf("%w: %s: %d, at least %d needed, %d recommended", errMachine, what, have, least, wanted))
		case have > 0 && have < wanted:
			log.Warn("a system resource is below the recommended level", "limit", what, "have", have, "wanted", wanted)
		}
	}
	scarce("open files (ulimit -n)", m.OpenFiles, RecommendedOpenFiles, openFilesLeast)
	scarce("free bytes on the data disk", m.FreeBytes, freeBytesWanted, freeBytesLeast)
	if m.ClockSource != "" && !slices.Contains(quickClocks(), m.ClockSource) {
		log.Warn("the kernel's clock source is slow and adds latency to requests", "clock_source", m.ClockSource, "wanted", strings.Join(quickClocks(), ", "))
	}
	// A date before the first release means that the clock is unset. Stored times would be wrong, and certificates
	// would be rejected.
	if m.Now.UTC().Year() < 2026 {
		errs = append(errs, fmt.Errorf("%w: the clock says %s: set it", errMachine, m.Now.UTC().Format(time.RFC3339)))
	}
	return errors.Join(errs...)
}

// read queries the kernel. The data directory need not exist yet.
func read(data string, now time.Time) machine {
	m := machine{Now: now}
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		m.OpenFiles = uint64(files.Cur)
	}
	var disk syscall.Statfs_t
	if syscall.Statfs(existingAncestor(data), &disk) == nil {
		// Zero means unknown, so a full disk reports one byte.
		m.FreeBytes = max(1, uint64(disk.Bavail)*uint64(disk.Bsize))
	}
	source, err := os.ReadFile("/sys/devices/system/clocksource/clocksource0/current_clocksource")
	if err == nil {
		m.ClockSource = strings.TrimSpace(string(source))
	}
	return m
}

// existingAncestor returns path or its nearest existing ancestor.
func existingAncestor(path string) string {
	path, err := filepath.Abs(path)
	for err == nil {
		if _, missing := os.Stat(path); !errors.Is(missing, fs.ErrNotExist) {
			return path
		}
		path = filepath.Dir(path) // terminates because the root exists
	}
	return "."
}
