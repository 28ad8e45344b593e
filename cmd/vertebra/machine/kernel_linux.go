package machine

import (
	"errors"
	"math/rand/v2"

	"golang.org/x/sys/unix"
)

// Kernel lets the processes on one running kernel recognise each other, even from different containers.
//
// The boot ID cannot do that, because machines that were cloned from one snapshot of memory share it. Instead, each
// process locks one byte of an eventfd, at a random offset that it tells the others. Linux gives all eventfds the same
// inode, so every process on that kernel sees the lock, and no other does. If a kernel stopped sharing the inode, its
// processes would only count as being on different machines.
type Kernel struct {
	fd   int
	mark uint64
}

// markBits keeps a mark within the offsets of a lock.
const markBits = 62

// MarkKernel marks the kernel for as long as the process runs.
func MarkKernel() (*Kernel, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	mark := 1 + rand.Uint64N(1<<markBits)
	lock := unix.Flock_t{Type: unix.F_RDLCK, Start: int64(mark), Len: 1}
	if err := unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &lock); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return &Kernel{fd: fd, mark: mark}, nil
}

// Mark returns the number by which other processes recognise this one.
func (k *Kernel) Mark() uint64 { return k.mark }

// Runs reports whether another process with the given mark is running on this kernel.
func (k *Kernel) Runs(mark uint64) bool {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: int64(mark), Len: 1}
	if unix.FcntlFlock(uintptr(k.fd), unix.F_OFD_GETLK, &lock) != nil {
		return false
	}
	// A lock on a longer range is not a mark.
	return lock.Type == unix.F_RDLCK && lock.Start == int64(mark) && lock.Len == 1
}
