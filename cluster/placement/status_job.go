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
	// finished holds the job's moves that have succeeded.
	finished []finishedMove
}

// finishedMove records when a shard was copied.
type finishedMove struct {
	shard          Shard
	started, ended time.Time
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
			h.finished = append(slices.Clip(h.finished), finishedMove{s, m.Started, now})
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
	// started is zero unless the task is a move that has started.
	started time.Time
	// halted means that the task makes no progress.
	halted bool
	// copy is the target's report, if there is one.
	copy Copy
	// arrived means that the move is past catching up. Its target then has no copy to report, unless it needs another.
	arrived bool
}

// share returns the part of the replica that has arrived.
func (t copyTask) share() float64 {
	if t.arrived && t.copy.Phase == "" {
		return 1
	}
	return t.copy.progressShare()
}

// AddCopyBacklog adds the backlog of all replicas that have yet to be copied, including those whose moves have not
// started. p, nodes and settings are the arguments of [Describe]. Call [Status.AddCopies] first.
func (s *Status) AddCopyBacklog(p Placement, nodes []Node, settings Settings, history MoveHistory) {
	tasks := s.copyTasks(p, nodes, settings)
	if len(tasks) == 0 {
		return
	}
	j := job{tasks: tasks, finished: history.finished, size: settings.Space.dataSizes(p), now: s.At}
	b := Backlog{Kind: CopyBacklog, Items: int64(len(tasks)), Percent: j.percent(), SecondsLeft: j.secondsLeft()}
	for _, t := range tasks {
		b.Bytes += settings.Space.outstanding(t.shard.ID, t.target.Server())
	}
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
			votes := slices.Contains(p.ReplicasOf(m.Shard), Replica{m.Shard, m.Add, Voter})
			task := copyTask{started: m.Started, halted: m.Step.Kind == Hold, arrived: votes || m.Step.Kind == Promote}
			add(replicaID{m.Shard, m.Add.Node}, task)
		}
	}
	for _, c := range s.Copies {
		if _, left := copies[replicaID{c.Shard, c.Node}]; left {
			add(replicaID{c.Shard, c.Node}, copyTask{})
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

// job is the state of a repair, a drain or an addition at one time.
type job struct {
	tasks    []copyTask
	finished []finishedMove
	size     func(Shard) float64
	now      time.Time
}

// left returns the size of what has yet to arrive.
func (j job) left() (size float64) {
	for _, t := range j.tasks {
		size += (1 - t.share()) * j.size(t.shard)
	}
	return size
}

// percent returns how much of the job's data has arrived. It is below 100, because some task has yet to end.
func (j job) percent() int {
	var total float64
	for _, m := range j.finished {
		total += j.size(m.shard)
	}
	for _, t := range j.tasks {
		total += j.size(t.shard)
	}
	return min(int(100*(total-j.left())/total), 99)
}

// secondsLeft estimates when the last task ends, or returns 0 if that is not known.
func (j job) secondsLeft() int64 {
	rate := j.recentRate()
	if rate == 0 || slices.ContainsFunc(j.tasks, func(t copyTask) bool { return t.halted }) {
		return 0
	}
	seconds := max(int64(math.Ceil(j.left()/rate)), 1)
	for _, t := range j.tasks {
		seconds = max(seconds, t.copy.SecondsLeft)
	}
	return seconds
}

// minRatePeriod is the shortest period over which the rate of a job that has lasted as long is measured.
const minRatePeriod = 10 * time.Minute

// recentRate returns the size that all tasks together have copied in each second of the later half of the job. A move's
// data counts as having arrived evenly since its start, so the rate allows for its scan and for its wait for a source.
func (j job) recentRate() (rate float64) {
	type arrival struct {
		size     float64
		from, to time.Time
	}
	var arrivals []arrival
	for _, m := range j.finished {
		arrivals = append(arrivals, arrival{j.size(m.shard), m.started, m.ended})
	}
	for _, t := range j.tasks {
		size, share := j.size(t.shard), t.share()
		if !t.started.IsZero() {
			arrivals = append(arrivals, arrival{share * size, t.started, j.now})
		} else if t.copy.Phase == CopyReceiving && t.copy.SecondsLeft > 0 {
			rate += (1 - share) * size / float64(t.copy.SecondsLeft) // only the copy itself knows when it began
		}
	}
	var age time.Duration
	for _, a := range arrivals {
		age = max(age, j.now.Sub(a.from))
	}
	period := max(age/2, min(age, minRatePeriod))
	for _, a := range arrivals {
		took := a.to.Sub(a.from)
		within := min(took, period-j.now.Sub(a.to))
		if within > 0 && period > 0 {
			rate += a.size * within.Seconds() / took.Seconds() / period.Seconds()
		}
	}
	return rate
}
