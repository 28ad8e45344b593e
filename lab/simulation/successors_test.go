package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/workloads"
	"vertebra/cluster"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/recovery"
	"vertebra/lab/labdisk"
)

// maxRecoveries limits the recoveries after a run.
const maxRecoveries = 2

// runSuccessors stops the cluster, and then restores and recovers successors on the same machines, one at a time.
func (b *backups) runSuccessors(w *world) {
	machines, d := w.machines, newRand(w.plan.Seed, "successors")
	w.switchOff()
	for _, moment := range b.moments(w, d) { // first: a recovered cluster writes to the archive
		if !w.hasFailed() {
			b.restore(w, d, machines, moment)
		}
	}
	d.Shuffle(len(w.survivors), func(i, j int) { w.survivors[i], w.survivors[j] = w.survivors[j], w.survivors[i] })
	for left := maxRecoveries; left > 0 && len(w.survivors) > 0 && !w.hasFailed(); w.survivors = w.survivors[1:] {
		if b.recover(w, d, machines, w.survivors[0]) {
			left--
		}
	}
}

// moments selects the points in time to restore: the newest, one backup, one cut, and the first cut that looks inconsistent
// from the positions of the writes. A position may be later than its write, so only a restore can decide.
func (b *backups) moments(w *world, d *rand.Rand) (chosen []archive.Moment) {
	a := w.openArchive()
	taken, unreadable, err := a.Backups(w.ctx)
	if err != nil || len(unreadable) > 0 || len(taken) == 0 {
		w.report("not restored", "the archive has %d backups, and %v cannot be read: %v", len(taken), unreadable, err)
		return nil
	}
	var all []archive.Moment
	var restorable []string // backup ids
	for _, of := range taken {
		for at := of.Time; !at.IsZero(); {
			m := archive.Moment{Backup: of}
			if m.Cut, at, err = a.Cluster(of.Cluster).Around(w.ctx, of, at); err == nil {
				_, err = recovery.RestoreBytes(w.ctx, a, m)
			}
			if errors.Is(err, objstore.ErrMissing) && w.store.objectsLost.Load() {
				continue // the newest point in time is restored below, and has no such excuse
			}
			if err != nil {
				w.report("not restored", "the cut %s of backup %s: %v", archive.Stamp(m.Cut.Time), of.ID, err)
				return nil
			}
			all = append(all, m)
			if m.Cut.Time.Equal(of.Time) {
				restorable = append(restorable, of.ID)
			}
		}
	}
	choices := []archive.Choice{{}}
	if len(restorable) > 0 {
		choices = append(choices, archive.Choice{Backup: oneOf(d, restorable...)}, archive.Choice{At: oneOf(d, all...).Cut.Time})
	}
	for _, want := range choices {
		m, err := a.Find(w.ctx, want)
		if err != nil || !want.At.IsZero() && m.Cut.Time.After(want.At) {
			w.report("not restored", "%+v gives the moment %s: %v", want, archive.Stamp(m.Cut.Time), err)
			return nil
		}
		chosen = append(chosen, m)
	}
	if at := slices.IndexFunc(all, func(m archive.Moment) bool {
		has := func(one write) bool {
			return slices.ContainsFunc(m.Cut.Shards, func(s archive.ShardCut) bool { return s.Shard == uint16(one.Shard) && s.Index >= one.Index })
		}
		_, _, found := b.torn(has, func(one write) bool { return one.isBehind(m.Cut) })
		return found
	}); at >= 0 {
		chosen = append(chosen, all[at])
	}
	return chosen
}

// restore restores a point in time onto an empty disk of the first machine. Sometimes other nodes join it.
func (b *backups) restore(w *world, d *rand.Rand, machines []*machine, moment archive.Moment) {
	m := machines[0]
	s := successor{Name: fmt.Sprintf("the restore of %s (%s backup %s)", archive.Stamp(moment.Cut.Time), moment.Backup.Kind(), moment.Backup.ID)}
	s.Cut = moment.Cut.Time.Sub(today)
	if moment.Cut.Time.Equal(moment.Backup.Time) {
		s.Asked = w.asked[moment.Backup.ID]
	}
	w.logf("SUCCESSOR %s", s.Name)
	m.emptyDisk()
	err := m.withLossOfPower(d, "power while restoring", func(ctx context.Context, again bool) error {
		err := recovery.Restore(ctx, recovery.RestoreOptions{
			Archive: w.openArchive(), Moment: moment, Dir: m.dir, FS: m.faultyDisk.FS, NodeID: m.name, DataCentre: w.plan.Shape.centreOf(m.number),
		})
		if again && err != nil && (strings.Contains(err.Error(), "already") || strings.Contains(err.Error(), "not empty")) {
			return nil // the power failed after the last step, so the node must start
		}
		return err
	})
	if err != nil {
		w.report("not restored", "%s: %v", s.Name, err)
		return
	}
	w.count("cluster restored")
	b.runSuccessor(w, s, machines[:oneOf(d, 1, 1, 1, 1, 1, w.plan.Shape.Voters)])
}

// recover recovers a cluster from a survivor, and adds other nodes. It reports false if the disk lacks a shard.
func (b *backups) recover(w *world, d *rand.Rand, machines []*machine, from survivor) bool {
	m := from.machine
	s := successor{Name: fmt.Sprintf("the recovery of %s at %v", m.name, from.at), Lost: from.at, CompleteTo: map[base.ShardID]time.Duration{}}
	w.logf("SUCCESSOR %s", s.Name)
	m.emptyDisk()
	m.insert(from.disk)
	if _, missing := os.Stat(from.index); missing == nil {
		w.check(os.Rename(from.index, m.indexPath()))
	}
	remains, err := recovery.InspectOn(m.faultyDisk.FS, m.dir, nil)
	if err == nil {
		w.logf("it has %+v", remains.Shards)
		err = m.withLossOfPower(d, "power while recovering", func(ctx context.Context, _ bool) error {
			return recovery.RecoverOn(ctx, m.faultyDisk.FS, m.dir, nil, accessFolder)
		})
	}
	if lacks := slices.ContainsFunc(remains.Shards, func(s recovery.SurvivingShard) bool { return s.Missing }); lacks && err != nil {
		w.count("recovery refused")
		return false
	} else if lacks || err != nil {
		w.report("not recovered", "%s, with %+v: %v", s.Name, remains.Shards, err)
		return false
	}
	for _, of := range remains.Shards {
		s.CompleteTo[of.Shard] = max(of.CompleteTo.Sub(today), 0)
	}
	w.count("cluster recovered")
	others := slices.DeleteFunc(slices.Clone(machines), func(other *machine) bool { return other == m })
	b.runSuccessor(w, s, append([]*machine{m}, others[:w.plan.Shape.Voters-1]...))
	return true
}

// withLossOfPower runs a command on the disk of a stopped machine. In three cases of four it then rolls the disk back
// to a power failure at one of the command's syncs or fault points, and runs the command again.
func (m *machine) withLossOfPower(d *rand.Rand, kind string, command func(ctx context.Context, again bool) error) error {
	var mu sync.Mutex
	var crashed *labdisk.Volatile
	var struck string
	syncs, each := 0, newRand(d.Uint64(), kind)
	crash := func(label string) {
		mu.Lock()
		defer mu.Unlock()
		if syncs++; each.IntN(syncs) == 0 { // reservoir sampling
			var err error
			crashed, err = m.disk.AfterCrash(oneOf(each, 0, each.IntN(100), 100), each.Uint64())
			m.world.check(err)
			struck = label
		}
	}
	atSync := d.IntN(2) == 0
	if atSync {
		m.onSync.Store(new(func() { crash(kind) }))
	}
	atPoint := !atSync && each.IntN(2) == 0
	err := command(faultpoint.With(m.world.ctx, func(point faultpoint.Point) {
		m.world.countPoint(point)
		if atPoint {
			crash("at " + string(point))
		}
	}), false)
	m.onSync.Store(nil)
	if err != nil || crashed == nil {
		return err
	}
	m.world.count(struck)
	m.insert(crashed)
	return command(m.world.ctx, true)
}

// runSuccessor starts a successor on the first machine, and has the others join with empty disks. It records the data that
// clients see, and checks the stores.
func (b *backups) runSuccessor(w *world, s successor, machines []*machine) {
	defer w.switchOff()
	for i, m := range machines {
		m.Knows, m.joins = 0, true
		if i > 0 {
			m.emptyDisk()
		}
	}
	w.machines = machines
	for _, m := range machines {
		m.on()
	}
	err := w.await(time.Minute, (*cluster.Node).Ready)
	for _, m := range machines[1:] {
		if err == nil {
			err = machines[0].ask(func(ctx context.Context, node *cluster.Node) error { return node.AddNode(ctx, m.name) })
		}
	}
	if err != nil {
		w.report("successor not ready", "%s: %v", s.Name, err)
		return
	}
	if s.People, err = findPeople(w); err != nil {
		return
	}
	b.Successors = append(b.Successors, s)
	if len(machines) > 1 {
		if err := w.await(healedWithin, checkHealthy); err != nil {
			w.report("not healed", "%s: %v", s.Name, err)
		}
	}
	w.checkStores()
}

// findPeople reads the patients and the mailbox, changes each patient once more, and waits for the resulting events.
func findPeople(w *world) (map[int]*patientState, error) {
	c, owner := w.client("successor", clinician()), w.client("successor's mailbox", http.Header{})
	defer c.Close()
	defer owner.Close()
	people, byNumber, seen := map[int]*patientState{}, map[string]*patientState{}, map[string]bool{}
	for _, p := range backedUpPeople() {
		a := c.send(httpPort, p.read())
		if !c.expect(http.StatusOK, "a read", a) {
			return nil, errReported
		}
		people[p.Place] = &patientState{Version: int(a.Version())}
		byNumber[p.number()] = people[p.Place]
	}
	fetch := func(into func(*patientState) *[]int) {
		inbox := "/messageexchange/" + unread + "/inbox"
		listed := owner.asOwner(unread, call.New(http.MethodGet, inbox+"?max_results=5000"))
		owner.expect(http.StatusOK, "a list", listed)
		for _, message := range gjson.GetBytes(listed.Body, "messages").Array() {
			if seen[message.Str] {
				continue
			}
			seen[message.Str] = true
			if a := owner.asOwner(unread, call.New(http.MethodGet, inbox+"/"+message.Str)); owner.expect(http.StatusOK, "a download", a) {
				number, version := workloads.ParseEvent(a.Body)
				*into(byNumber[number]) = append(*into(byNumber[number]), version)
			}
		}
	}
	fetch(func(p *patientState) *[]int { return &p.Events })
	for _, p := range backedUpPeople() {
		var err error
		if people[p.Place].Next, err = c.changeGender(p, people[p.Place].Version); err != nil {
			return nil, err
		}
	}
	owner.until("the events of a successor", func(*machine) error {
		fetch(func(p *patientState) *[]int { return &p.Later })
		for _, p := range people {
			if !slices.Contains(p.Later, p.Next.Version) {
				return errors.New("not all have come")
			}
		}
		return nil
	})
	return people, nil
}
