package machine

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAHypervisorIsAssumedWhenInDoubt(t *testing.T) {
	for info, want := range map[string]bool{
		"processor\t: 0\nflags\t\t: fpu vme sse2 lahf_lm\nvmx flags\t: vnmi\n": false,
		"processor\t: 0\nflags\t\t: fpu vme hypervisor lahf_lm\n":              true,
		"processor\t: 0\nFeatures\t: fp asimd evtstrm\n":                       true,
		"": true,
	} {
		if mayHaveHypervisor(strings.NewReader(info)) != want {
			t.Errorf("%q: want %v", info, want)
		}
	}
}

func TestTheFirmwareRevealsAHiddenHypervisor(t *testing.T) {
	for names, want := range map[[2]string]bool{
		{"QEMU", "Standard PC (Q35 + ICH9, 2009)"}:    true,
		{"VMware, Inc.", "VMware20,1"}:                true,
		{"innotek GmbH", "VirtualBox"}:                true,
		{"Microsoft Corporation", "Virtual Machine"}:  true,
		{"Amazon EC2", "m7i.large"}:                   true,
		{"Amazon EC2", "m7i.metal-24xl"}:              false,
		{"Microsoft Corporation", "Surface Laptop 5"}: false,
		{"Dell Inc.", "PowerEdge R760"}:               false,
		{"", ""}:                                      false,
	} {
		if isVirtualProduct(names[0], names[1]) != want {
			t.Errorf("%q: want %v", names, want)
		}
	}
}

func TestOnlyADriverThatAsksTheHostIsItsClock(t *testing.T) {
	for name, want := range map[string]bool{"KVM virtual PTP": true, "ptp_vmw": true, "hyperv": false, "mlx5_ptp": false} {
		// A link to /dev/null stands for the device. A plain file with such a name is none.
		root := t.TempDir()
		device, attributes := filepath.Join(root, "ptp_host"), filepath.Join(root, "dev/char/1:3")
		for _, err := range []error{
			os.Symlink("/dev/null", device),
			os.WriteFile(filepath.Join(root, "ptp0"), nil, 0o600),
			os.MkdirAll(attributes, 0o700),
			os.WriteFile(filepath.Join(attributes, "clock_name"), []byte(name+"\n"), 0o600),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		if found := hostClockDevices(root, root); slices.Equal(found, []string{device}) != want || len(found) > 1 {
			t.Errorf("%s: found %v", name, found)
		}
	}
	if _, err := openClock("/dev/null"); err == nil {
		t.Error("a device that cannot be read as a clock is accepted")
	}
}

func TestProcessesOnAKernelRecogniseEachOther(t *testing.T) {
	mark := func() *Kernel {
		kernel, err := MarkKernel()
		if err != nil {
			t.Fatal(err)
		}
		return kernel
	}
	own, other := mark(), mark()
	defer unix.Close(own.fd)
	if !own.Runs(other.Mark()) || !other.Runs(own.Mark()) {
		t.Error("a mark on this kernel is not found")
	}
	// A clone of this machine may even have drawn the same mark.
	for _, elsewhere := range []uint64{0, other.Mark() + 1, own.Mark(), 1 << 63} {
		if own.Runs(elsewhere) {
			t.Errorf("the mark %d of another kernel is found", elsewhere)
		}
	}
	// A lock on a range that includes a mark proves nothing.
	wide := unix.Flock_t{Type: unix.F_RDLCK, Start: int64(other.Mark()), Len: 2}
	if err := unix.FcntlFlock(uintptr(other.fd), unix.F_OFD_SETLK, &wide); err != nil {
		t.Fatal(err)
	}
	if own.Runs(other.Mark() + 1) {
		t.Error("a lock on a range counts as a mark")
	}
	if err := unix.Close(other.fd); err != nil {
		t.Fatal(err)
	}
}
