package node

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/outside"
	"vertebra/cmd/vertebra/machine"
	"vertebra/consensus/dial"
)

// describeMachine finds out how the node can notice that a hypervisor has paused it, and logs the result.
func describeMachine(s *Settings, log *slog.Logger) cluster.Machine {
	m := cluster.Machine{Virtual: machine.IsVirtual(), CountsPauses: s.ClocksCountPauses}
	timedBy := "the machine's clocks"
	if len(s.ClockServers) > 0 {
		timedBy = "a clock server"
		servers := outside.NewServers(s.ClockServers, new(dial.Dialer).DialContext, time.Now)
		servers.Log = log
		m.Outside = servers
		m.Remedy = "no server of --clock-server works; check that one is running, synchronised and near, " +
			"that UDP reaches it, and that it does not limit this node's queries"
	} else if hostClock := openHostClock(log); hostClock != nil {
		timedBy = "the host's clock"
		m.Outside = hostClock
		m.Remedy = "check the kernel's log and the host's clock source, or restart it with --clock-server"
	} else {
		vendor, product := machine.Firmware()
		m.Remedy = remedyWithoutClock(vendor, product, os.Getenv("KUBERNETES_SERVICE_HOST") != "")
	}
	if m.Timing() == lease.SameKernel {
		timedBy += ", and only among nodes on this machine"
	}
	// Every node has a mark, because another on its machine may need to recognise it.
	kernel, err := machine.MarkKernel()
	if err == nil {
		m.Kernel = kernel
	} else if !errors.Is(err, errors.ErrUnsupported) {
		log.Warn("cannot recognise other nodes on this machine", "error", err)
	}
	log.Info("read leases", "timed_by", timedBy, "virtual_machine", m.Virtual)
	return m
}

// openHostClock returns the clock of the hypervisor's host, or nil.
func openHostClock(log *slog.Logger) outside.Device {
	read, err := machine.OpenHostClock()
	if err != nil {
		log.Warn("cannot read the clock of the virtual machine's host", "error", err)
	}
	return read
}

// remedyWithoutClock returns how a node could get an outside clock, given the names in its machine's firmware. It
// suggests a driver only for a hypervisor that has one.
func remedyWithoutClock(vendor, product string, inPod bool) string {
	const server = "--clock-server, naming an NTP server in its data centre"
	names := strings.ToLower(vendor + " " + product)
	has := func(name string) bool { return strings.Contains(names, name) }
	switch {
	case inPod:
		return "set clockServers in the Helm chart, or restart it with " + server
	case has("vmware"):
		return "add a Precision Clock to the machine and restart the node, or restart it with " + server
	case has("qemu"), has("kvm"), has("openstack"), has("amazon ec2"), has("google"):
		return "load the driver ptp_kvm and restart the node, or restart it with " + server
	}
	return "restart it with " + server
}
