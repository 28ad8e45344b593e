package node

import (
	"errors"
	"log/slog"

	"vertebra/cluster"
	"vertebra/cluster/shard/lease"
	"vertebra/cmd/vertebra/machine"
)

// describeMachine finds out how the node can notice that a hypervisor has paused it, and logs the result.
func describeMachine(countsPauses bool, log *slog.Logger) cluster.Machine {
	m := cluster.Machine{Virtual: machine.IsVirtual(), CountsPauses: countsPauses}
	hostClock, err := machine.OpenHostClock()
	if err != nil {
		log.Warn("cannot read the clock of the virtual machine's host", "error", err)
	}
	m.HostClock = hostClock
	// Every node has a mark, because another on its machine may need to recognise it.
	kernel, err := machine.MarkKernel()
	if err == nil {
		m.Kernel = kernel
	} else if !errors.Is(err, errors.ErrUnsupported) {
		log.Warn("cannot recognise other nodes on this machine", "error", err)
	}
	timedBy := map[lease.Timing]string{
		lease.OwnClocks:  "the machine's clocks",
		lease.HostClock:  "the host's clock",
		lease.SameKernel: "the machine's clocks, and only among nodes on this machine",
	}
	log.Info("read leases", "timed_by", timedBy[m.Timing()], "virtual_machine", m.Virtual)
	return m
}
