package simulation

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/storage"
)

// diskFaults returns the faults of disks that are slow, full, or lose data.
func diskFaults() []faultKind {
	timed := func(faults func(injection) diskfault.Faults) func(injection) bool {
		return func(b injection) bool { return locksAreWaits && b.hold(b.breakDisk(faults(b))) }
	}
	return []faultKind{
		{name: "slow disk", weight: 3, longest: 20 * time.Second, run: timed(func(b injection) diskfault.Faults {
			return diskfault.Faults{FsyncDelay: diskfault.Duration(upTo(b.rng, oneOf(b.rng, 50*time.Millisecond, slowestSync)))}
		})},
		{name: "hanging disk", weight: 2, longest: 25 * time.Second, run: timed(func(injection) diskfault.Faults { return diskfault.Faults{Hangs: true} })},
		{name: "hanging reads", weight: 1, longest: 25 * time.Second, run: timed(func(injection) diskfault.Faults { return diskfault.Faults{ReadsHang: true} })},
		{name: "full disk", weight: 2, longest: 20 * time.Second, run: timed(func(injection) diskfault.Faults { return diskfault.Faults{WriteError: "ENOSPC"} })},
		{name: "little room", weight: 1, longest: 20 * time.Second, run: timed(func(injection) diskfault.Faults {
			return diskfault.Faults{AvailableBytes: new(uint64(1 << 20))}
		})},
		{name: "no search index", weight: 1, longest: 2 * time.Second, run: func(b injection) bool {
			b.m.losePower(b.rng.IntN(100), b.rng.Uint64(), false)
			b.w.check(os.RemoveAll(b.m.indexPath()))
			return b.hold(b.m.on)
		}},
		{name: "empty disk", weight: 1, longest: 5 * time.Second, reach: alone, run: func(b injection) bool {
			b.w.noteLoss(b.m, b.m.unshippedFor())
			b.m.losePower(0, 0, false)
			return b.hold(b.m.emptyDisk, b.m.on)
		}},
		{name: "old disk", weight: 1, longest: 20 * time.Second, reach: alone, run: func(b injection) bool {
			old := b.m.snapshot()
			b.w.noteRepeat(b.m)
			b.hold()
			b.revertTo(old)
			b.m.on()
			return true
		}},
		{name: "wrong byte", weight: 1, reach: alone, run: func(b injection) bool {
			b.w.noteLoss(b.m, b.m.unshippedFor())
			b.m.losePower(100, 0, true)
			defer b.m.on()
			b.m.damaged.Store(true)
			folder := filepath.Join(b.m.dir, oneOf(b.rng, storage.StateDir, storage.LogDir))
			names, _ := b.m.disk.List(folder) // empty on a new disk
			slices.Sort(names)
			for _, i := range b.rng.Perm(len(names)) {
				path := filepath.Join(folder, names[i])
				info, err := b.m.disk.Stat(path)
				if err != nil || info.IsDir() || info.Size() == 0 {
					continue
				}
				file, err := b.m.disk.OpenReadWrite(path, "unspecified")
				b.w.check(err)
				if err != nil {
					continue
				}
				at, content := b.rng.Int64N(info.Size()), make([]byte, 1)
				_, err = file.ReadAt(content, at)
				b.w.check(err)
				content[0] ^= byte(1 + b.rng.IntN(255))
				_, err = file.WriteAt(content, at)
				b.w.check(err)
				b.w.check(file.Sync())
				b.w.check(file.Close())
				b.w.logf("%s has a wrong byte at %d of the %d of %s", b.m.name, at, info.Size(), filepath.Join(filepath.Base(folder), names[i]))
				return true
			}
			return false
		}},
	}
}

// slowestSync is the longest sync of a slow disk.
const slowestSync = time.Second

// breakDisk injects disk faults, and returns a function that repairs them.
func (b injection) breakDisk(f diskfault.Faults) (mend func()) {
	b.m.breakDisk(f)
	return func() { b.m.breakDisk(diskfault.Faults{}) }
}

// emptyDisk gives a stopped machine a new disk.
func (m *machine) emptyDisk() {
	m.insert(labdisk.NewVolatile())
	m.world.check(os.RemoveAll(m.indexPath()))
}
