package node

import (
	"context"
	"log/slog"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/machine"
)

// watchLimits warns if the memory setting could not be granted, and follows the limits of the node's cgroup until ctx
// ends. It returns the node's problems with those limits and with its certificates, for the cluster status.
func (s *Settings) watchLimits(ctx context.Context, log *slog.Logger) (notices func() []placement.Problem) {
	certificates, budget := s.Certificates(), s.resources.memory
	if budget.Total == 0 { // the node shares its process
		return certificates.notices
	}
	setting, _ := machine.ParseMemory(s.Memory) // validated with the settings
	if setting > budget.Total {
		log.Warn("the memory setting exceeds the limit of the cgroup or the machine; using a lower budget",
			"setting_mib", setting>>20, "memory_mib", budget.Total>>20)
	}
	watcher := machine.NewWatcher(budget, s.resources.cores, log)
	go watcher.Run(ctx)
	return func() []placement.Problem {
		found := certificates.notices()
		for _, text := range watcher.Warnings() {
			found = append(found, placement.Problem{Severity: placement.Note, Text: text})
		}
		return found
	}
}
