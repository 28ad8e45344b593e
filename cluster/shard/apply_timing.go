package shard

import (
	"time"

	"vertebra/cluster/background"
	"vertebra/storage"
	"vertebra/storage/record"
)

// longApply is the duration from which applying a batch is logged and counted.
const longApply = time.Second

// applyTimer holds the readings from the start of a batch.
type applyTimer struct {
	began   time.Time
	stalled time.Duration
}

func (m machine) startApply() applyTimer {
	return applyTimer{time.Now(), m.replica.Host.Store.StallTime()}
}

// endApply charges the part of a batch that background work proposed to the scheduler, and reports a slow batch.
func (m machine) endApply(timer applyTimer, batch []storage.Entry) {
	took := time.Since(timer.began)
	if took < longApply && !m.replica.Host.Workers.Scheduler.Pacing() {
		return
	}
	stalled, mix := m.replica.Host.Store.StallTime()-timer.stalled, commandMixOf(batch)
	if mix.background > 0 {
		m.replica.Host.Workers.Scheduler.Charge(background.Apply, (took-stalled)*time.Duration(mix.background)/time.Duration(mix.all))
	}
	if took >= longApply {
		cause := slowApplyCause(took, stalled, m.replica.Host.Disk.CPUDelay(), mix)
		m.replica.Host.Counts.slowApplies.WithLabelValues(cause).Inc()
		m.replica.Host.Log.Warn("applying the log was slow", "shard", m.replica.ID, "cause", cause, "took", took, "stalled", stalled,
			"commands", mix.all)
	}
}

// commandMix counts the commands of a batch.
type commandMix struct{ all, mutations, collections, background int }

func commandMixOf(batch []storage.Entry) (mix commandMix) {
	for _, entry := range batch {
		for i := range entry.Commands {
			c := &entry.Commands[i]
			mix.all++
			switch c.Kind {
			case record.KindMutation:
				mix.mutations++
			case record.KindCollect:
				mix.collections++
			}
			// The log does not say who proposed a command, but a client's write has a request id or publishes an event.
			if c.Mutation.Request.IsZero() && len(c.Mutation.Events) == 0 {
				mix.background++
			}
		}
	}
	return mix
}

// slowApplyCause names the most likely reason why a batch took long. Only a write stall is measured directly.
func slowApplyCause(took, stalled, cpuDelay time.Duration, mix commandMix) string {
	switch {
	case stalled >= took/2:
		return "write_stall"
	case mix.all > mix.mutations+mix.collections:
		return "shard_maintenance"
	case mix.collections > 0:
		return "collection"
	case time.Duration(mix.mutations)*time.Millisecond >= took:
		return "large_batch"
	case cpuDelay >= took/10:
		return "busy_cores"
	}
	return "disk_reads"
}
