package machine

import (
	"testing"

	"github.com/prometheus/procfs"
)

func TestWereBusy(t *testing.T) {
	before := procfs.CPUStat{User: 1000, Idle: 10}
	for _, test := range []struct {
		name   string
		cores  int
		second procfs.CPUStat
		want   bool
	}{
		{"more than one of two is idle", 2, procfs.CPUStat{User: 0.9, Idle: 1.1}, false},
		{"less than one is", 2, procfs.CPUStat{User: 0.7, System: 0.4, Idle: 0.9}, true},
		{"a core that waits for a disk is idle", 2, procfs.CPUStat{User: 0.9, Idle: 0.1, Iowait: 1}, false},
		{"a core that the hypervisor takes is not", 2, procfs.CPUStat{User: 0.5, Steal: 0.6, Idle: 0.9}, true},
		{"three of eight are idle", 8, procfs.CPUStat{User: 5, Idle: 3}, false},
		{"under a quarter are", 8, procfs.CPUStat{User: 6.5, Idle: 1.5}, true},
		{"a sandbox counts no time", 2, procfs.CPUStat{}, false},
	} {
		after := test.second
		after.User += before.User
		after.Idle += before.Idle
		if got := wereBusy(before, after, test.cores); got != test.want {
			t.Errorf("%s: got %t", test.name, got)
		}
	}
}
