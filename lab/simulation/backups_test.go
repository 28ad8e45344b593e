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
	"vertebra/cluster/shard"
)

// backups are clients that make one change after the other, to people in all shards, while a schedule ships the log to an
// archive. Each change has an event for a mailbox that is never emptied. When the run is over, clusters go on from moments of the
// archive and from single disks (successors_test.go), and each is held against the changes.
//
// It works only where the shape has Backups.
type backups struct {
	mu sync.Mutex
	// Writes are in the order in which they were acknowledged.
	Writes     []write
	Skews      []skew
	Successors []successor
}

// write is an acknowledged change of a person.
type write struct {
	// Person is the patient's place, and Version what the change made.
	Person, Version int
	// Begun is before the first try, and Acknowledged after the last, in true time since today.
	Begun, Acknowledged time.Duration
	// Shard and Index are of the position in the answer: the change is at that index or before it.
	Shard shard.ShardID
	Index uint64
}

// skew is a time in which a machine's clock was wrong, by so much at most.
type skew struct{ From, To, By time.Duration }

// successor is a cluster that went on from a moment of the archive, or from one disk.
type successor struct {
	Name string
	// Cut is the time of the cut that was restored, by the cluster's clocks. Asked is when its backup was asked for, if a fault did that.
	Cut, Asked time.Duration
	// Lost is when the other disks were lost; 0 in a restore. CompleteTo is what the disk says of each shard, by the cluster's clocks.
	Lost       time.Duration
	CompleteTo map[shard.ShardID]time.Duration
	People     map[int]*found
}

// found is what a successor has of a person.
type found struct {
	// Version is the record's at the start, and Next the change that the successor made then.
	Version int
	Next    write
	// Events are the versions of the events that the mailbox had before that change, and Later of those that came after it.
	Events, Later []int
}

const (
	backedUpPractice = "P00002"
	unread           = "UNREAD" // the mailbox
	// writers each change peopleEach people in turn.
	writers, peopleEach = 2, 4
)

// trueTime is the time that a clock shows which is right, since today.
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
	w.pass(time.Second) // every disk has the people
	var writing sync.WaitGroup
	for people := range slices.Chunk(backedUpPeople(), peopleEach) {
		writing.Go(func() { b.write(w, people) })
	}
	if w.plan.Shape.Knows != 0 {
		ready() // an older build may refuse the schedule until the upgrade is over
	}
	schedule := backup.Schedule{Archive: w.archive, Every: oneOf(c.dice, time.Minute, 2*time.Minute), Keep: oneOf(c.dice, time.Minute, time.Hour, time.Hour)}
	c.until("a schedule", func(m *machine) error {
		return m.ask(func(ctx context.Context, node *cluster.Node) error {
			return node.Backups.SetSchedule(ctx, new(schedule))
		})
	})
	ready()
	writing.Wait()
	c.until("the archive has all changes", func(*machine) error {
		newest, err := w.openArchive().Find(w.ctx, archive.Choice{})
		if at := slices.IndexFunc(b.Writes, func(one write) bool { return one.isBehind(newest.Cut) }); err == nil && at >= 0 {
			return fmt.Errorf("its newest moment, %s, lacks %+v", archive.Stamp(newest.Cut.Time), b.Writes[at])
		}
		return err
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	b.Skews = w.skews
}

// write changes some people in turn. A change often follows the last at once, so that a cut can fall between the two.
func (b *backups) write(w *world, people []patient) {
	c := w.client(fmt.Sprint("writes of ", people[0].Place), clinician())
	defer c.Close()
	for i := 0; i > 0 && c.dice.IntN(2) == 0 || c.rest(3*time.Second); i++ {
		made, err := c.changeGender(people[i%len(people)], 1+i/len(people))
		if err != nil {
			return
		}
		b.mu.Lock()
		b.Writes = append(b.Writes, made)
		b.mu.Unlock()
	}
}

// errFound: a call has failed, and that was noted as a finding.
var errFound = errors.New("it is a finding")

// changeGender changes a version of a person.
func (c *client) changeGender(p patient, version int) (write, error) {
	made := write{Person: p.Place, Begun: trueTime()}
	patch := fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, [...]string{"male", "female"}[version%2])
	a := c.send(httpPort, call.Patch(p.number(), strconv.Itoa(version), patch))
	if !c.expect(http.StatusOK, "a change", a) {
		return made, errFound
	}
	made.Version, made.Acknowledged = int(a.Version()), trueTime()
	position, err := shard.ParsePosition(a.Header.Get("Vertebra-Position"))
	for id := range shard.ShardID(c.w.plan.shardNumbers()) {
		if index := position.Of(id).Index; index > 0 {
			made.Shard, made.Index = id, index
		}
	}
	if err != nil || made.Shard == 0 {
		c.w.find("wrong answer", "%s: a change has the position %q", c.name, a.Header.Get("Vertebra-Position"))
		return made, errFound
	}
	return made, nil
}

// isBehind reports whether the position of a write is beyond a cut that has its shard.
func (one write) isBehind(cut archive.Cut) bool {
	return slices.ContainsFunc(cut.Shards, func(s archive.ShardCut) bool { return s.Shard == uint16(one.Shard) && s.Index < one.Index })
}

// torn looks for a write that is lacking although a write is there that began after it was acknowledged.
func (b *backups) torn(has, lacks func(write) bool) (lacking, there write, found bool) {
	first := slices.IndexFunc(b.Writes, lacks)
	if first < 0 {
		return lacking, there, false
	}
	later := slices.IndexFunc(b.Writes, func(one write) bool { return one.Begun >= b.Writes[first].Acknowledged && has(one) })
	return b.Writes[first], b.Writes[max(later, 0)], later >= 0
}

// skewLingers is how long a node may go by what it has heard of the others' clocks.
const skewLingers = 30 * time.Second

// between returns the earliest and the latest true time at which the cluster may have noted a time. Times of cuts are rounded
// up, and never go back.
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

// bounds returns the true times before which all acknowledged writes of a shard are in a successor, and after which none began.
func (b *backups) bounds(s successor, of shard.ShardID) (complete, end time.Duration) {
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

func (b *backups) judge(v *verdict) {
	for _, s := range b.Successors {
		has := func(one write) bool { return s.People[one.Person].Version >= one.Version }
		for _, one := range b.Writes {
			v.checked++
			if complete, end := b.bounds(s, one.Shard); !has(one) && one.Acknowledged < complete {
				v.find("acknowledged write lost", "%s is complete to %v, and lacks %+v", s.Name, complete, one)
			} else if has(one) && one.Begun > end {
				v.find("write from later", "%s ends at %v, and has %+v", s.Name, end, one)
			}
			if next := s.People[one.Person].Next; next.Index <= one.Index {
				v.find("index used again", "%s makes %+v after %+v", s.Name, next, one)
			}
		}
		// The shards of one disk are each as far as their logs: only a cut is one moment.
		if lacking, there, found := b.torn(has, func(one write) bool { return !has(one) }); found && s.Lost == 0 {
			v.find("not one moment", "%s lacks %+v, and has %+v", s.Name, lacking, there)
		}
		for place, p := range s.People {
			if !p.hasItsEvents(s.Lost == 0) {
				v.find("events not once", "%s: person %d has version %d and then %d, and the events %v and then %v", s.Name, place, p.Version, p.Next.Version, p.Events, p.Later)
			}
		}
	}
}

// hasItsEvents reports whether the events came once and in order, and the successor's own change has the last. At one moment each
// change has its event. Where shards end at different times, the mailbox may lack those that its shard lost, and have those of
// changes that the person's shard lost.
func (p found) hasItsEvents(oneMoment bool) bool {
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
