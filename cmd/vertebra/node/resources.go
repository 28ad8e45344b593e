package node

import (
	"context"
	"runtime"
	"time"

	"vertebra/api/server/edge"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/machine"
)

// The mutex profile records one in mutexSampling waits for a lock.
const mutexSampling = 1000

// resources describes what a node may use of its machine. The zero value selects the defaults of package cluster.
type resources struct {
	memory       machine.Budget
	cores        int
	coreWait     func() func() time.Duration
	coresAreBusy func() bool
	machine      cluster.Machine
}

// limits returns the limits of the API server that depend on the memory budget.
func (r resources) limits() edge.Limits {
	return edge.Limits{
		BodiesBytes: int(r.memory.Bodies), TotalResponseBytes: int(r.memory.Responses), Concurrent: r.memory.Requests(),
	}
}

// StartSole starts a node that has the process to itself, after configuring the Go runtime for it.
func StartSole(ctx context.Context, s Settings, with Deps) (*Running, error) {
	total, err := machine.ParseMemory(s.Memory)
	if err != nil {
		return nil, &cli.SettingError{Name: "memory", Reason: err.Error()}
	}
	budget := machine.NewBudget(total)
	budget.LimitGarbage()
	budget.LimitPages()
	s.resources = resources{
		memory: budget, cores: machine.SetProcessors(s.Cores), coreWait: edge.CoreWait, coresAreBusy: machine.CoresAreBusy(),
	}
	runtime.SetMutexProfileFraction(mutexSampling)
	if !s.Sandbox {
		with.Log.Info("resources", "cores", s.resources.cores, "memory_mib", budget.Total>>20, "cache_mib", budget.Cache>>20,
			"memtable_mib", budget.MemTable>>20, "go_mib", budget.Go>>20)
		// The nodes of a sandbox share a process, so they always pause together.
		s.resources.machine = describeMachine(&s, with.Log)
	}
	go budget.LimitResident(context.WithoutCancel(ctx)) // lasts as long as the process, like the other settings
	return Start(ctx, s, with)
}
