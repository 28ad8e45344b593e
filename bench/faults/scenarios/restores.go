package scenarios

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/people"
	"vertebra/cluster/backup"
)

// RestoresResult is the result of [Restores].
type RestoresResult struct {
	Nodes int    `json:"nodes"`
	Seed  uint64 `json:"seed"`
	// Backups counts the completed backups, Full the full ones among them, and GivenUp those that failed.
	Backups int `json:"backups"`
	Full    int `json:"full"`
	GivenUp int `json:"givenUp"`
	// Restored counts the restored clusters. People, Events and Restrictions count the items checked in them.
	Restored     int `json:"restored"`
	People       int `json:"people"`
	Events       int `json:"events"`
	Restrictions int `json:"restrictions"`
	// Faults are counted by their first word.
	Faults   map[string]int `json:"faults"`
	Findings []string       `json:"findings"`
}

const (
	// backupsOfACluster limits the backups per cluster, because each restore is checked against the cluster's whole
	// history.
	backupsOfACluster = 10
	// backupTimeout is how long a backup may take under faults, and the shipping of the log after them.
	backupTimeout = 3 * time.Minute
	// faultsPerBackup limits how long faults are injected. On a slow machine they follow each other faster than the nodes
	// recover, so a backup may only finish after they stop.
	faultsPerBackup = time.Minute
	restoredBox     = "CHANGES"
	// guardedPeople is the number of patients set aside to be restricted, one after each backup.
	guardedPeople = backupsOfACluster + 1
)

// restoresMix returns the faults injected during backups.
func restoresMix() []string {
	return []string{"kill", "kill", "pause", "cut", "cut", "disk", "disk", "transfer", "move", "move", "split", "broken-split", "merge"}
}

// Restores takes backups at random times under load and faults, with log shipping enabled. It restores each backup, or
// a later point in time, with and without --exactly, and checks the restored node against the clients' histories.
func Restores(ctx context.Context, c faults.Config, times int) (RestoresResult, error) {
	r := RestoresResult{Nodes: c.Nodes, Seed: c.Seed, Faults: map[string]int{}}
	c.Clients, c.Think, c.Subjects = 1, 40*time.Millisecond, 6
	var err error
	for ; r.Backups < times && err == nil && len(r.Findings) == 0; c.Seed++ {
		err = faults.WithLab(ctx, c, "restores", func(l *faults.Lab) error {
			b := &restoreBench{Workload: faults.NewWorkload(l, c), result: &r, archive: filepath.Join(l.Dir, "archive"), dice: rand.New(rand.NewPCG(c.Seed, 7))}
			err := b.run(ctx, min(times-r.Backups, backupsOfACluster))
			for _, f := range b.Findings {
				r.Findings = append(r.Findings, fmt.Sprintf("seed %d: %v; the archive is in %s", c.Seed, f, l.Dir))
			}
			l.KeepData = len(b.Findings) > 0
			return err
		})
		c.Logf("%d backups, %d restored clusters, %d findings", r.Backups, r.Restored, len(r.Findings))
	}
	return r, err
}

// restoreBench is the state of one cluster in a run of [Restores].
type restoreBench struct {
	*faults.Workload
	result  *RestoresResult
	archive string
	dice    *rand.Rand
	guarded []restrictedPatient
}

// restrictedPatient is a patient whose only change is a restriction.
type restrictedPatient struct {
	number string
	// asked and acknowledged are the times of the restriction, or zero before it.
	asked, acknowledged time.Time
}

func (b *restoreBench) run(ctx context.Context, count int) error {
	if err := b.prepare(ctx); err != nil {
		return err
	}
	var taken []backup.Outcome
	var failed error
	b.Began = time.Now()
	injected, err := b.Lab.RunWithFaults(ctx, faults.Plan(restoresMix(), time.Duration(count)*faultsPerBackup, b.Config.Seed), b.Began, func() {
		working, stop := context.WithCancel(ctx)
		var clients sync.WaitGroup
		clients.Go(func() { b.Work(working) })
		defer clients.Wait()
		defer stop()
		for len(taken) < count && failed == nil {
			var o backup.Outcome
			if o, failed = b.backUp(ctx); failed == nil && o.Error != "" {
				b.result.GivenUp++
				b.Config.Logf("a backup was abandoned: %s", o.Error)
			} else if failed == nil {
				taken = append(taken, o)
				failed = b.restrict(ctx, &b.guarded[len(taken)-1])
			}
		}
	})
	if err := errors.Join(err, failed); err != nil {
		return err
	}
	for _, f := range injected {
		name, _, _ := strings.Cut(f.Kind, " ")
		b.result.Faults[name]++
	}
	ended := time.Now()
	b.Audit(ctx)
	b.CheckHistories(&faults.Result{})
	if _, err := b.awaitReport(ctx, func(r backup.Report) bool { return r.Progress != nil && r.Progress.Restorable.After(ended) }); err != nil {
		return fmt.Errorf("the log is not shipped: %w", err)
	}
	for _, n := range b.Lab.Nodes {
		if err := n.Stop(); err != nil {
			return err
		}
	}
	for i, o := range taken {
		moment, until := []string{"--backup", o.ID}, ended
		if i+1 < len(taken) {
			until = taken[i+1].Time
		}
		if b.dice.IntN(2) == 0 {
			moment = []string{"--at", o.Time.Add(time.Duration(b.dice.Float64() * float64(until.Sub(o.Time)))).Format(time.RFC3339Nano)}
		}
		if err := errors.Join(b.restore(ctx, moment, true), b.restore(ctx, moment, false)); err != nil {
			return err
		}
		b.result.Backups++
		if o.Kind == "full" {
			b.result.Full++
		}
	}
	return nil
}

func (b *restoreBench) prepare(ctx context.Context) error {
	for i := range guardedPeople {
		b.guarded = append(b.guarded, restrictedPatient{number: string(people.New(b.Config.Seed).Number(i))})
		if err := b.label(ctx, b.Lab.Nodes[0], b.guarded[i].number, "U"); err != nil {
			return err
		}
	}
	if err := os.Mkdir(b.archive, 0o700); err != nil {
		return err
	}
	box := mailboxOf(restoredBox)
	if err := errors.Join(b.Lab.CreateMailbox(ctx, box), b.Lab.Subscribe(ctx, box, "eventType='pds-record-change-2'"), b.CreateSubjects(ctx)); err != nil {
		return err
	}
	if err := b.retry(ctx, func(ctx context.Context, n *faults.Node) error {
		return n.CallAdmin(ctx, faults.AdminTimeout, http.MethodPost, "/admin/v1/backup/schedule", backup.Schedule{Archive: b.archive, Every: time.Hour, Keep: time.Hour},
			func(*json.Decoder) error { return nil })
	}); err != nil {
		return err
	}
	_, err := b.awaitReport(ctx, func(r backup.Report) bool { return r.Last != nil })
	return err
}

// label loads a patient with the given confidentiality code.
func (b *restoreBench) label(ctx context.Context, n *faults.Node, number, code string) error {
	ctx, cancel := context.WithTimeout(ctx, faults.AdminTimeout)
	defer cancel()
	_, err := n.Load(ctx, strings.NewReader(fmt.Sprintf(`{"resourceType":"Patient","id":%q,"meta":{"security":[{"code":%q}]},`+
		`"name":[{"id":"a1","use":"usual","family":"Guarded","given":["A"]}],"gender":"male","birthDate":"1980-01-01"}`+"\n", number, code)), nil)
	return err
}

func (b *restoreBench) restrict(ctx context.Context, g *restrictedPatient) error {
	g.asked = time.Now()
	err := b.retry(ctx, func(ctx context.Context, n *faults.Node) error { return b.label(ctx, n, g.number, "R") })
	g.acknowledged = time.Now()
	return err
}

// retry calls try with each node in rotation until it succeeds or times out.
func (b *restoreBench) retry(ctx context.Context, try func(context.Context, *faults.Node) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	for i := 0; ; i++ {
		if err = try(ctx, b.Lab.RunningNode(i%len(b.Lab.Nodes))); err == nil || faults.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

func (b *restoreBench) awaitReport(ctx context.Context, wanted func(backup.Report) bool) (r backup.Report, err error) {
	err = b.retry(ctx, func(ctx context.Context, n *faults.Node) error {
		r = backup.Report{}
		err := n.CallAdmin(ctx, faults.RequestTimeout, http.MethodGet, "/admin/v1/backup", nil, func(d *json.Decoder) error { return d.Decode(&r) })
		if err == nil && !wanted(r) {
			err = fmt.Errorf("faults: waited %v for backups, which stand at %+v, %+v", backupTimeout, r.Plan, r.Progress)
		}
		return err
	})
	return r, err
}

// backUp starts a backup after a random delay, and returns its outcome.
func (b *restoreBench) backUp(ctx context.Context) (o backup.Outcome, err error) {
	if err := faults.Sleep(ctx, time.Duration(b.dice.Int64N(int64(2*time.Second)))); err != nil {
		return o, err
	}
	job := backup.Job{Archive: b.archive, Full: b.dice.IntN(3) == 0}
	err = b.retry(ctx, func(ctx context.Context, n *faults.Node) error {
		return n.CallAdmin(ctx, faults.RequestTimeout, http.MethodPost, "/admin/v1/backup/create", job, func(d *json.Decoder) error { return d.Decode(&job) })
	})
	if err != nil {
		return o, err
	}
	_, err = b.awaitReport(ctx, func(r backup.Report) bool {
		for _, ended := range []*backup.Outcome{r.Last, r.Failed} {
			if ended != nil && ended.ID >= job.ID && (r.Job == nil || r.Job.ID != job.ID) { // a scheduled backup may have followed
				o = *ended
				return true
			}
		}
		return false
	})
	return o, err
}

// Wrong implements [faults.Report].
func (r RestoresResult) Wrong() string { return countOf(r.Findings) }

// WriteText implements [faults.Report].
func (r RestoresResult) WriteText(w io.Writer) error {
	_, err := fmt.Fprintf(w, "%d nodes, seed %d: %d backups, %d of them full, and %d abandoned; faults: %s\n"+
		"%d restored clusters, in which %d people, %d events and %d restrictions were compared\n%d findings\n",
		r.Nodes, r.Seed, r.Backups, r.Full, r.GivenUp, strings.Trim(strings.TrimPrefix(fmt.Sprint(r.Faults), "map"), "[]"),
		r.Restored, r.People, r.Events, r.Restrictions, len(r.Findings))
	for _, finding := range r.Findings {
		fmt.Fprintln(w, "  "+finding)
	}
	return err
}
