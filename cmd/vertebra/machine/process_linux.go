package machine

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"time"
)

// The prctl options for timer slack, and its default. Timer slack is how long the kernel may delay a wake-up in order
// to combine it with others.
const (
	prSetTimerSlack = 29
	prGetTimerSlack = 30
	defaultSlack    = 50 * time.Microsecond
)

// TimerSlack is a node's timer slack. The node's shortest timers last milliseconds, and a late one delays only work
// that is already waiting.
const TimerSlack = 4 * time.Millisecond

// MaxSlackCores is the size of the largest machine on which a node raises its timer slack. The slack also delays an idle
// thread that is about to take over a goroutine, which costs more as the idle cores grow in number.
const MaxSlackCores = 4

// cTunables is the variable that makes glibc use huge pages for large allocations, such as memtables. It has no effect
// without cgo.
const cTunables = "GLIBC_TUNABLES"

// heapBytes is how much of the Go heap gets huge pages. It is somewhat more than a busy node uses.
const heapBytes = 512 << 20

// blockBytes is the size of the blocks in which the heap is advised. Go clears a whole block if any part of it has been
// used before, so a single large one could make all of heapBytes resident, whatever the node's budget.
const blockBytes = 8 << 20

// RestartTuned re-executes the process to apply the timer slack and the glibc tunables, which take effect only at
// startup. The process ID, arguments and files are unchanged. If the exec fails, the process continues untuned. Values
// that the operator has set, such as systemd's TimerSlackNSec, are kept.
//
// The slack is for Go's sysmon thread, which sleeps for 20 µs at a time while goroutines wait for I/O. On a virtual
// machine, each of its ten thousand wake-ups per second costs as much as a small read. That
// thread starts before main, so it can only inherit its slack.
func RestartTuned() {
	environ, tuned := os.Environ(), false
	if _, chosen := os.LookupEnv(cTunables); !chosen {
		environ, tuned = append(environ, cTunables+"=glibc.malloc.hugetlb=1"), true
	}
	runtime.LockOSThread() // slack is per thread, and exec keeps the calling thread's
	defer runtime.UnlockOSThread()
	slack, _, code := syscall.RawSyscall(syscall.SYS_PRCTL, prGetTimerSlack, 0, 0)
	if code == 0 && time.Duration(slack) == defaultSlack && runtime.GOMAXPROCS(0) <= MaxSlackCores {
		_, _, code = syscall.RawSyscall(syscall.SYS_PRCTL, prSetTimerSlack, uintptr(TimerSlack), 0)
		tuned = tuned || code == 0
	}
	if !tuned {
		return
	}
	if binary, err := os.Executable(); err == nil {
		_ = syscall.Exec(binary, os.Args, environ)
	}
}

// AdviseHugePages asks the kernel to back the Go heap with huge pages. With 4 KB pages, TLB misses cost about a tenth of the
// CPU time of a write.
//
// Most systems provide huge pages only after madvise, which Go does not call. AdviseHugePages therefore allocates
// blocks, advises them without touching them, and frees them for the heap to grow into. Advising mappings later does not
// work, because memory that has been touched stays in small pages.
func AdviseHugePages() {
	if enabled, err := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled"); err != nil || !strings.Contains(string(enabled), "[madvise]") {
		return
	}
	percent := debug.SetGCPercent(-1) // each doubling of the heap would start a collection
	defer debug.SetGCPercent(percent)
	var blocks [heapBytes / blockBytes][]byte
	for i := range blocks {
		blocks[i] = make([]byte, blockBytes)
		_ = syscall.Madvise(blocks[i], syscall.MADV_HUGEPAGE) // best effort
	}
	runtime.KeepAlive(&blocks)
	debug.FreeOSMemory()
}

// disableHugePages overrides the advice of [AdviseHugePages] and of the C allocator.
func disableHugePages() {
	const prSetTHPDisable = 41
	_, _, _ = syscall.RawSyscall6(syscall.SYS_PRCTL, prSetTHPDisable, 1, 0, 0, 0, 0) // best effort
}

// fcntlSetPipeSize is F_SETPIPE_SZ of fcntl.
const fcntlSetPipeSize = 1031

// pipeBytes is the largest pipe buffer allowed without privileges. The runtime writes a goroutine dump in one burst.
const pipeBytes = 1 << 20

// NonBlocking makes the descriptor of standard output or standard error non-blocking, and returns a file whose writes
// still wait. The runtime writes a panic directly to the descriptor after stopping all goroutines, so a full pipe would
// otherwise leave the process unable to run or exit.
//
// A pipe is reopened, because its blocking mode is shared with every process that inherited it. A socket, such as the
// one that journald gives each service, cannot be reopened and is changed in place. Other files are returned unchanged.
func NonBlocking(file *os.File) *os.File {
	var is syscall.Stat_t
	fd := int(file.Fd())
	if syscall.Fstat(fd, &is) != nil {
		return file
	}
	own := -1
	var err error
	switch is.Mode & syscall.S_IFMT {
	case syscall.S_IFIFO:
		own, err = syscall.Open(fmt.Sprint("/proc/self/fd/", fd), syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
		if err != nil {
			return file // the pipe belongs to another user or has no reader
		}
		_, _, _ = syscall.Syscall(syscall.SYS_FCNTL, uintptr(own), fcntlSetPipeSize, pipeBytes) // best effort
		err = syscall.Dup3(own, fd, 0)
	case syscall.S_IFSOCK:
		if own, err = syscall.Dup(fd); err != nil {
			return file
		}
		syscall.CloseOnExec(own)
		err = syscall.SetNonblock(own, true)
	default:
		return file
	}
	if err != nil {
		_ = syscall.Close(own)
		return file
	}
	return os.NewFile(uintptr(own), file.Name())
}

// prSetDumpable is PR_SET_DUMPABLE of prctl.
const prSetDumpable = 4

// DisableCoreDumps disables core dumps and prevents users other than root from reading the process's memory, which holds
// keys and patient data.
func DisableCoreDumps() error {
	if err := syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}); err != nil {
		return fmt.Errorf("core dumps: %w", err)
	}
	if _, _, code := syscall.RawSyscall(syscall.SYS_PRCTL, prSetDumpable, 0, 0); code != 0 {
		return fmt.Errorf("core dumps: %w", code)
	}
	return nil
}
