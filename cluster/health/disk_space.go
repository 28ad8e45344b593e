package health

// DiskThresholds holds the thresholds for free disk space.
type DiskThresholds struct {
	// Floor is the free space required to accept writes. The default is 2% of the disk but at least 1 GiB, or 10% of a
	// disk smaller than 10 GiB.
	Floor uint64
}

const (
	leastFloor = 1 << 30
	// smallDisk is the size below which leastFloor would reserve too much.
	smallDisk = 10 * leastFloor
)

// Levels returns the free space below which a node stops accepting writes, below which it also stops appending as a
// follower, and at which it accepts writes again. The space between the first two is for followers and compactions. The
// remainder is for terms, votes and replica metadata.
func (r DiskThresholds) Levels(total uint64) (leading, following, again uint64) {
	leading = r.Floor
	if leading == 0 {
		leading = max(total/50, leastFloor)
		if total < smallDisk {
			leading = total / 10
		}
	}
	return leading, leading / 4, leading + leading/4
}

// Spare returns the free space below which a node stops keeping logs and files for copies. It is well above the level
// at which writes stop, because freeing the space takes some seconds.
func (r DiskThresholds) Spare(total uint64) uint64 {
	leading, _, _ := r.Levels(total)
	return 2 * leading
}

// SpareForAbsent is like Spare, for the log of an absent member. It is higher, so that this log gives way before a copy.
func (r DiskThresholds) SpareForAbsent(total uint64) uint64 { return r.Spare(total) * 3 / 2 }

// DiskState describes the restrictions caused by low disk space.
type DiskState struct {
	// A ReadOnly node accepts no writes and leads no shards. A Full node also stops appending to its logs.
	ReadOnly, Full bool
}

// Next returns the state that follows was, given the available space.
func (r DiskThresholds) Next(was DiskState, available, total uint64) DiskState {
	leading, following, again := r.Levels(total)
	now := was
	switch {
	case available < leading:
		now.ReadOnly = true
	case available >= again:
		now.ReadOnly = false
	}
	switch {
	case available < following:
		now.Full = true
	case available >= following+following/2:
		now.Full = false
	}
	return now
}
