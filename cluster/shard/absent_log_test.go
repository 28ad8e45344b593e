package shard

import "testing"

func TestAbsentLog(t *testing.T) {
	const mib = 1 << 20
	var a absentLog
	for _, step := range []struct {
		name            string
		absent, hasRoom bool
		// Each entry has 1 MiB, and the floor is at 100.
		first, last, shardMiB uint64
		from                  uint64
		shortfall             LogShortfall
	}{
		{"all are present", false, true, 50, 120, 800, 0, ""},
		{"a small shard", true, true, 50, 101, 7, 0, ""},
		{"a member is away", true, true, 50, 120, 800, 100, ""},
		{"half of the shard", true, true, 100, 499, 800, 100, ""},
		{"more than half", true, true, 100, 500, 800, 151, logTooLong},
		{"within the margin", true, true, 151, 540, 800, 151, logTooLong},
		{"the disk fills", true, false, 151, 540, 800, 0, diskShort},
		{"the deletion has made room", true, true, 535, 540, 800, 0, diskShort},
		{"the member is back", false, true, 535, 540, 800, 0, ""},
		{"it is away again", true, true, 535, 540, 800, 535, ""},
	} {
		a.decide(logState{
			absent: step.absent, hasRoom: step.hasRoom, floor: 100, first: step.first, last: step.last,
			shardBytes: step.shardMiB * mib, bytesFrom: func(index uint64) uint64 { return (step.last + 1 - index) * mib },
		})
		if a.from != step.from || a.shortfall != step.shortfall {
			t.Errorf("%s: the log is kept from %d, and the shortfall is %q", step.name, a.from, a.shortfall)
		}
	}
}

func TestAMemberThatIsAMomentBehindCausesNoShortfall(t *testing.T) {
	var a absentLog
	a.decide(logState{
		absent: true, hasRoom: true, floor: 100, first: 100, last: 500, lowest: 498,
		shardBytes: 800 << 20, bytesFrom: func(index uint64) uint64 { return (501 - index) << 20 },
	})
	if a.from != 151 || a.shortfall != "" || a.isGivenUp() {
		t.Errorf("the log is kept from %d, and the shortfall is %q", a.from, a.shortfall)
	}
}
