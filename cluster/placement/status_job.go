package placement

import (
	"math"
	"slices"
	"time"
)

// MoveHistory measures the moves of the current job: a repair, a drain or an addition. The zero value is ready for use.
// It is a value, so a copy is not affected by later observations.
type MoveHistory struct {
	// pending holds the moves of the last observation, and active is when there last were any.
	pending []Move
	active  time.Time
	// slots and took are the totals of the finished moves.
	slots int
	took  time.Duration
}

// jobGap is how long there must be no move before the next one counts as a new job.
const jobGap = 10 * time.Second

// Observe returns h updated with the current placement.
func (h MoveHistory) Observe(p Placement, now time.Time) MoveHistory {
	for _, m := range h.pending {
		isPending := slices.ContainsFunc(p.Moves, func(other Move) bool { return other.ID == m.ID })
		s, _ := p.Shard(m.Shard)
		succeeded := slices.Contains(p.ReplicasOf(m.Shard), Replica{m.Shard, m.Add, m.As})
		if !isPending && !m.Abandoned && succeeded && !s.Everywhere {
			h.slots += s.slots()
			h.took += now.Sub(m.Started)
		}
	}
	if len(h.pending) == 0 && now.Sub(h.active) > jobGap {
		h = MoveHistory{}
	}
	if len(h.pending)+len(p.Moves) > 0 {
		h.active = now
	}
	h.pending = p.Moves
	return h
}

// copyTask is one replica that a job has yet to copy.
type copyTask struct {
	shard  Shard
	target Node
	// running is set once the task has started. It has then lasted for elapsed seconds, if it is a move.
	running bool
	elapsed float64
	// halted means that the task makes no progress.
	halted bool
	// copy is the target's report, if there is one.
	copy Copy
}

// AddCopyBacklog adds the backlog of all replicas that have yet to be copied, including those whose moves have not
// started. p, nodes and settings are the arguments of [Describe]. Call [Status.AddCopies] first.
func (s *Status) AddCopyBacklog(p Placement, nodes []Node, settings Settings, history MoveHistory) {
	tasks := s.copyTasks(p, nodes, settings)
	if len(tasks) == 0 {
		return
	}
	b := Backlog{Kind: CopyBacklog, Items: int64(len(tasks)), SecondsLeft: secondsToCopy(tasks, history)}
	done, total := float64(history.slots), float64(history.slots)
	for _, t := range tasks {
		done += t.copy.progressShare() * float64(t.shard.slots())
		total += float64(t.shard.slots())
		b.Bytes += settings.Space.outstanding(t.shard.ID, t.target.Server())
	}
	b.Percent = min(int(100*done/total), 99)
	if b.SecondsLeft > 0 {
		b.PerSecond = float64(b.Items) / float64(b.SecondsLeft)
	}
	s.AddBacklogs(b)
}

// copyTasks lists the pending moves, the copies that belong to no move, and the moves that will follow. It omits the
// control group, which is small.
func (s Status) copyTasks(p Placement, nodes []Node, settings Settings) (tasks []copyTask) {
	copies := map[replicaID]Copy{}
	for _, c := range s.Copies {
		copies[replicaID{c.Shard, c.Node}] = c
	}
	add := func(id replicaID, t copyTask) {
		shard, known := p.Shard(id.shard)
		target, _ := s.Node(id.node)
		if known && !shard.Everywhere && id.node != "" {
			t.shard, t.target, t.copy = shard, target.Node, copies[id]
			t.halted = t.halted || t.copy.Stalled
			tasks = append(tasks, t)
		}
		delete(copies, id)
	}
	for _, m := range s.Moves {
		if !m.Abandoned {
			elapsed := max(s.At.Sub(m.Started), 0).Seconds()
			add(replicaID{m.Shard, m.Add.Node}, copyTask{running: true, elapsed: elapsed, halted: m.Step.Kind == Hold})
		}
	}
	for _, c := range s.Copies {
		if _, left := copies[replicaID{c.Shard, c.Node}]; left {
			add(replicaID{c.Shard, c.Node}, copyTask{running: true})
		}
	}
	if s.Settled {
		return tasks
	}
	_, later := simulate(p, nodes, settings, s.At, nil)
	for _, m := range later {
		add(replicaID{m.Shard, m.Add.Node}, copyTask{})
	}
	return tasks
}

// secondsToCopy estimates when the last task ends, or returns 0 if that is not known. It assumes that each node and
// each data centre goes on with as many tasks at once as it has now.
func secondsToCopy(tasks []copyTask, history MoveHistory) int64 {
	perSlot := secondsPerSlot(tasks, history)
	if perSlot == 0 || slices.ContainsFunc(tasks, func(t copyTask) bool { return t.halted }) {
		return 0
	}
	type lane struct{ node, centre string }
	work, running := map[lane]float64{}, map[lane]float64{}
	longest := 1.0
	for _, t := range tasks {
		left := max(perSlot*float64(t.shard.slots())-t.elapsed, float64(t.copy.SecondsLeft))
		longest = max(longest, left)
		for _, l := range []lane{{node: t.target.ID}, {centre: t.target.DataCentre}} {
			work[l] += left
			if t.running {
				running[l]++
			}
		}
	}
	for l, seconds := range work {
		longest = max(longest, seconds/max(running[l], 1))
	}
	return int64(math.Ceil(longest))
}

// secondsPerSlot returns the time that the job's moves take for each slot, or 0 if that is not known yet. It counts the
// finished moves, and the copies that can tell when their data will have arrived.
func secondsPerSlot(tasks []copyTask, history MoveHistory) float64 {
	seconds, slots := history.took.Seconds(), history.slots
	for _, t := range tasks {
		share, left := t.copy.progressShare(), float64(t.copy.SecondsLeft)
		if t.copy.Phase == CopyReceiving && left > 0 && share < 1 {
			seconds += max(t.elapsed+left, left/(1-share))
			slots += t.shard.slots()
		}
	}
	if slots == 0 {
		return 0
	}
	return max(seconds, 0) / float64(slots)
}
