package machine

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// IsVirtual reports whether the machine may have a hypervisor. It asks the firmware too, because a hypervisor can hide
// from the processor's flags.
func IsVirtual() bool {
	info, err := os.Open("/proc/cpuinfo")
	if err != nil {
		return true
	}
	defer info.Close()
	return mayHaveHypervisor(info) || isVirtualProduct(Firmware()) || readAttribute("/sys/hypervisor/type") != ""
}

// Firmware returns the vendor and product that the machine's firmware names. They may be empty.
func Firmware() (vendor, product string) {
	return readAttribute("/sys/class/dmi/id/sys_vendor"), readAttribute("/sys/class/dmi/id/product_name")
}

func readAttribute(path string) string {
	text, _ := os.ReadFile(path) // many machines have no such file
	return strings.TrimSpace(string(text))
}

// isVirtualProduct reports whether the firmware's vendor and product name a virtual machine.
func isVirtualProduct(vendor, product string) bool {
	names := strings.ToLower(vendor + " " + product)
	if strings.HasPrefix(names, "amazon ec2") { // it sells physical servers under the same name
		return !strings.Contains(names, "metal")
	}
	hypervisors := []string{
		"qemu", "kvm", "bochs", "vmware", "virtual", "xen", "hvm domu", "parallels", "bhyve", "openstack", "ovirt",
		"nutanix ahv", "cloud hypervisor", "google compute engine",
	}
	return slices.ContainsFunc(hypervisors, func(name string) bool { return strings.Contains(names, name) })
}

// mayHaveHypervisor reads /proc/cpuinfo. Only x86 has a line of flags, which names a hypervisor if there is one.
func mayHaveHypervisor(info io.Reader) bool {
	lines := bufio.NewScanner(info)
	for lines.Scan() {
		name, flags, _ := strings.Cut(lines.Text(), ":")
		if strings.TrimSpace(name) == "flags" {
			return slices.Contains(strings.Fields(flags), "hypervisor")
		}
	}
	return true
}

// isHostClock reports whether the driver of a PTP clock asks the hypervisor for the host's time at every reading.
//
// Hyper-V's driver does not. It adds the guest's reference counter to the host's last message, and that counter stops
// while the guest is suspended. A network card's clock says nothing about the host.
func isHostClock(name string) bool { return name == "KVM virtual PTP" || name == "ptp_vmw" }

// OpenHostClock returns a function that reads the clock of the hypervisor's host with one system call, or nil if the
// process sees no such device. The device stays open for as long as the process runs.
func OpenHostClock() (read func() (time.Time, error), err error) {
	var failures []error
	for _, device := range hostClockDevices("/dev", "/sys") {
		read, err := openClock(device)
		if err == nil {
			return read, nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", device, err))
	}
	return nil, errors.Join(failures...)
}

// hostClockDevices returns the devices in dev that are a host's clock. It identifies each by its numbers, because a
// container or a service may have it under another name.
func hostClockDevices(dev, sys string) (devices []string) {
	paths, _ := filepath.Glob(filepath.Join(dev, "ptp*")) // the pattern is valid
	for _, path := range paths {
		var stat unix.Stat_t
		if unix.Stat(path, &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFCHR {
			continue
		}
		numbers := fmt.Sprintf("%d:%d", unix.Major(uint64(stat.Rdev)), unix.Minor(uint64(stat.Rdev)))
		name, err := os.ReadFile(filepath.Join(sys, "dev/char", numbers, "clock_name"))
		if err == nil && isHostClock(strings.TrimSpace(string(name))) {
			devices = append(devices, path)
		}
	}
	return devices
}

// openClock opens a PTP device, and checks that it can be read.
func openClock(device string) (read func() (time.Time, error), err error) {
	fd, err := unix.Open(device, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	read = func() (time.Time, error) {
		var now unix.Timespec
		err := unix.ClockGettime(unix.FdToClockID(fd), &now)
		return time.Unix(now.Unix()), err
	}
	if _, err := read(); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return read, nil
}
