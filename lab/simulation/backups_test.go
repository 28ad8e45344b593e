package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"vertebra/bench/call"
	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/recovery"
)

// backups is a workload that changes patients in all shards, one after another, while a schedule ships the log. Each
// change sends an event to a mailbox that is never emptied. After the run, clusters are restored from the archive and
// recovered from single disks (successors_test.go), and each is checked against the changes.
//
// It runs only if the shape has Backups set.
type backups struct {
	mu sync.Mutex
	// Writes are in the order in which they were acknowledged.
	Writes     []write
	Skews      []skew
	Successors []successor
}

// write is an acknowledged change to a patient.
type write struct {
	// Person is the patient's index, and Version the resulting version.
	Person, Version int
	// Begun precedes the first attempt, and Acknowledged follows the last. Both are in true time.
	Begun, Acknowledged time.Duration
	// Shard and Index come from the response's position. The change is at or before that index.
	Shard base.ShardID
	Index uint64
}

// skew is an interval in which a machine's clock was off by at most By.
type skew struct{ From, To, By time.Duration }

// successor is a restored or recovered cluster.
type successor struct {
	Name string
	// Cut is the restored point in cluster time. Asked is when a fault requested its backup, if one did.
	Cut, Asked time.Duration
	// Lost is when the other disks were lost, or 0 for a restore. CompleteTo is the cluster time up to which the disk
	// claims each shard to be complete.
	Lost       time.Duration
	CompleteTo map[base.ShardID]time.Duration
	People     map[int]*patientState
}

// patientState is a patient's data in a successor.
type patientState struct {
	// Version is the record's initial version, and Next the first change made in the successor.
	Version int
	Next    write
	// Events and Later are the versions in the events that arrived before and after that change.
	Events, Later []int
}

const (
	backedUpPractice = "P00002"
	unread           = "UNREAD" // the mailbox
	// Each of the writers changes peopleEach patients in turn.
	writers, peopleEach = 2, 4
)

// trueTime returns the time since the simulation began, by a correct clock.
func trueTime() time.Duration { return time.Since(today) }

func backedUpPeople() (people []patient) {
	for i := range writers * peopleEach {
		people = append(people, patient{Place: firstBackedUp + i})
	}
	return people
}

func (b *backups) work(w *world, ready func()) {
	if !w.plan.Shape.Backups {
		return
	}
	c := w.client("backups", http.Header{})
	defer c.Close()
	c.openMailbox(unread)
	c.subscribe(unread, backedUpPractice)
	for _, p := range backedUpPeople() {
		c.load(p.resource(backedUpPractice))
	}
	w.sleep(time.Second) // until every disk has the patients
	var writing sync.WaitGroup
	for people := range slices.Chunk(backedUpPeople(), peopleEach) {
		writing.Go(func() { b.write(w, people) })
	}
	if w.plan.Shape.Knows != 0 {
		ready() // an older release may reject the schedule until the upgrade is over
	}
	schedule := backup.Schedule{Archive: w.archive, Every: oneOf(c.rng, time.Minute, 2*time.Minute), Keep: oneOf(c.rng, time.Minute, time.Hour, time.Hour)}
	c.until("a schedule", func(m *machine) error {
		return m.ask(func(ctx context.Context, node *cluster.Node) error {
			return node.Backups().SetSchedule(ctx, new(schedule))
		})
	})
	ready()
	writing.Wait()
	c.until("the archive has all changes", func(*machine) error {
		newest, err := w.openArchive().Find(w.ctx, archive.Choice{})
		if at := slices.IndexFunc(b.Writes, func(one write) bool { return one.isBehind(newest.Cut) }); err == nil && at >= 0 {
			return fmt.Errorf("its newest moment, %s, lacks %+v", archive.Stamp(newest.Cut.Time), b.Writes[at])
		}
		if err == nil {
			_, err = recovery.RestoreBytes(w.ctx, w.openArchive(), newest)
		}
		return err
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	b.Skews = w.skews
}

// write changes the patients in turn. Changes often follow each other at once, so that a cut can fall between two.
func (b *backups) write(w *world, people []patient) {
	c := w.client(fmt.Sprint("writes of ", people[0].Place), clinician())
	defer c.Close()
	for i := 0; i > 0 && c.rng.IntN(2) == 0 || c.rest(3*time.Second); i++ {
		made, err := c.changeGender(people[i%len(people)], 1+i/len(people))
		if err != nil {
			return
		}
		b.mu.Lock()
		b.Writes = append(b.Writes, made)
		b.mu.Unlock()
	}
}

// errReported means that a request failed and a finding has been recorded.
var errReported = errors.New("it is a finding")

// changeGender updates the given version of a patient.
func (c *client) changeGender(p patient, version int) (write, error) {
	made := write{Person: p.Place, Begun: trueTime()}
	patch := fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, [...]string{"male", "female"}[version%2])
	a := c.send(httpPort, call.Patch(p.number(), strconv.Itoa(version), patch))
	if !c.expect(http.StatusOK, "a change", a) {
		return made, errReported
	}
	made.Version, made.Acknowledged = int(a.Version()), trueTime()
	position, err := base.ParsePosition(a.Header.Get("Vertebra-Position"))
	for _, place := range position.Places() {
		made.Shard, made.Index = place.Shard, place.Index
	}
	if err != nil || made.Shard == 0 {
		c.w.report("wrong answer", "%s: a change has the position %q", c.name, a.Header.Get("Vertebra-Position"))
		return made, errReported
	}
	return made, nil
}

// isBehind reports whether the cut includes the write's shard and ends before the write's position.
func (one write) isBehind(cut archive.Cut) bool {
	return slices.ContainsFunc(cut.Shards, func(s archive.ShardCut) bool { return s.Shard == uint16(one.Shard) && s.Index < one.Index })
}

// torn returns a write that is missing although another is present that began after it was acknowledged.
func (b *backups) torn(has, lacks func(write) bool) (lacking, there write, found bool) {
	first := slices.IndexFunc(b.Writes, lacks)
	if first < 0 {
		return lacking, there, false
	}
	later := slices.IndexFunc(b.Writes, func(one write) bool { return one.Begun >= b.Writes[first].Acknowledged && has(one) })
	return b.Writes[first], b.Writes[max(later, 0)], later >= 0
}

// skewLingers is how long a node may rely on outdated readings of other nodes' clocks.
const skewLingers = 30 * time.Second

// between returns the range of true times at which the cluster may have recorded a timestamp. The timestamps of cuts
// are rounded up and never decrease.
func (b *backups) between(noted time.Duration) (earliest, latest time.Duration) {
	earliest, latest = noted-time.Millisecond, noted
	for _, s := range b.Skews {
		switch to := s.To + skewLingers; {
		case s.By > 0 && s.From <= noted && noted <= to+s.By:
			earliest = min(earliest, max(s.From, noted-s.By-skewLingers))
		case s.By < 0 && s.From+s.By <= noted && noted <= to:
			latest = max(latest, min(to, noted-s.By))
		}
	}
	return earliest, latest
}

// bounds returns two true times. A successor must have every write to the shard that was acknowledged before complete,
// and none that began after end.
func (b *backups) bounds(s successor, of base.ShardID) (complete, end time.Duration) {
	if s.Lost == 0 {
		complete, end = b.between(s.Cut)
		return max(complete, s.Asked), end
	}
	to, has := s.CompleteTo[of]
	if !has { // the disk has the slot in another shard
		to = s.Lost
		for _, other := range s.CompleteTo {
			to = min(to, other)
		}
	}
	complete, _ = b.between(to)
	return complete, s.Lost
}

func (b *backups) check(v *verdict) {
	for _, s := range b.Successors {
		has := func(one write) bool { return s.People[one.Person].Version >= one.Version }
		for _, one := range b.Writes {
			v.checked++
			if complete, end := b.bounds(s, one.Shard); !has(one) && one.Acknowledged < complete {
				v.report("acknowledged write lost", "%s is complete to %v, and lacks %+v", s.Name, complete, one)
			} else if has(one) && one.Begun > end {
				v.report("write from later", "%s ends at %v, and has %+v", s.Name, end, one)
			}
			if next := s.People[one.Person].Next; next.Index <= one.Index {
				v.report("index used again", "%s makes %+v after %+v", s.Name, next, one)
			} else if next.Version <= one.Version {
				v.report("version used again", "%s makes %+v after %+v", s.Name, next, one)
			}
		}
		// The shards on one disk end at different times. Only a cut is a consistent snapshot.
		if lacking, there, found := b.torn(has, func(one write) bool { return !has(one) }); found && s.Lost == 0 {
			v.report("not one moment", "%s lacks %+v, and has %+v", s.Name, lacking, there)
		}
		for place, p := range s.People {
			if !p.hasItsEvents(s.Lost == 0) {
				v.report("events not once", "%s: person %d has version %d and then %d, and the events %v and then %v", s.Name, place, p.Version, p.Next.Version, p.Events, p.Later)
			}
		}
	}
}

// hasItsEvents reports whether the events arrived once and in order, ending with that of the successor's own change. In
// a consistent snapshot every change has its event. After a recovery the mailbox may lack events that its shard lost,
// and may have events for changes that the patient's shard lost.
func (p patientState) hasItsEvents(oneMoment bool) bool {
	if len(p.Later) == 0 || p.Later[len(p.Later)-1] != p.Next.Version {
		return false
	}
	before := slices.Concat(p.Events, p.Later[:len(p.Later)-1])
	for i, version := range before {
		if i > 0 && version <= before[i-1] || oneMoment && version != i+2 {
			return false
		}
	}
	return !oneMoment || len(before) == p.Version-1
}
