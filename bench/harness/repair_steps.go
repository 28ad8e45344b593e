package harness

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/cluster/placement"
)

const (
	// longestCalibration limits the closed loop that measures the capacity.
	longestCalibration = 15 * time.Second
	// readyPoll is the precision of a recovery's duration.
	readyPoll = 50 * time.Millisecond
	// searchPoll is the same for the search index, which only a status reports.
	searchPoll = 250 * time.Millisecond
)

// add appends a step to the results.
func (r *repairSide) add(step RepairStep) {
	step.Program = r.program
	r.results = append(r.results, step)
	r.Plan.OnProgress(fmt.Sprintf("%s: %.1f s", step.title(), step.Seconds))
}

// measureUsual measures the clients while all nodes are up. The first call also chooses their rate.
func (r *repairSide) measureUsual(ctx context.Context) error {
	// The closed loop also fills the caches, so every side runs it.
	rate, err := r.stage.Calibrate(ctx, r.Share, min(r.Plan.Measure, longestCalibration))
	if err != nil {
		return err
	}
	r.rate = cmp.Or(r.rate, rate)
	if err := r.rest(ctx); err != nil {
		return err
	}
	began, before := time.Now(), r.sourcesCPU()
	clients, err := r.stage.RunPhase(ctx, stepUsual, r.rate)
	if err != nil {
		return err
	}
	r.usualCores = (r.sourcesCPU() - before) / time.Since(began).Seconds()
	r.add(RepairStep{Name: stepUsual, Seconds: clients.Seconds, Clients: &clients})
	return r.rest(ctx)
}

// sourcesCPU returns the CPU seconds that the nodes have used, except the one that recovers.
func (r *repairSide) sourcesCPU() (seconds float64) {
	for _, n := range r.lab.Nodes[:len(r.lab.Nodes)-1] {
		seconds += cpuSeconds(n)
	}
	return seconds
}

// cpuSeconds returns the CPU seconds that a node has used, or 0 if the system does not report them.
func cpuSeconds(n *faults.Node) float64 {
	used, _ := meter.Server{Process: n.ProcessID()}.CPU()
	return used.Seconds()
}

// measureAbsence stops the node, copies its files, and lets it return after it has missed the clients' writes.
func (r *repairSide) measureAbsence(ctx context.Context) error {
	if err := r.lab.SetPacing(ctx, r.Pacings[0]); err != nil {
		return err
	}
	if err := r.setMaintenance(ctx, placement.MaxWindow); err != nil {
		return err
	}
	if err := r.node.Stop(); err != nil {
		return err
	}
	began := time.Now()
	copied, err := copyPlainly(r.statePath(), filepath.Join(r.lab.Dir, "plain-copy"))
	if err != nil {
		return err
	}
	r.add(RepairStep{Name: stepPlainCopy, Seconds: time.Since(began).Seconds(), DiskBytes: copied})

	away, err := r.stage.runInterval(ctx, interval{names: []string{stepAway}, rate: r.rate, length: r.Away})
	if err != nil {
		return err
	}
	r.add(RepairStep{Name: stepAway, Seconds: away.Seconds, Clients: &away})
	step, err := r.recoverNode(ctx, stepCatchUp, time.Now())
	if err != nil {
		return err
	}
	step.Missed = away.Successes()
	r.add(step)
	if err := r.setMaintenance(ctx, 0); err != nil {
		return err
	}
	return r.rest(ctx)
}

// setMaintenance opens or closes the window in which the cluster does not replace an absent node.
func (r *repairSide) setMaintenance(ctx context.Context, window time.Duration) error {
	return r.lab.Command(ctx, "maintenance", map[string]string{"duration": window.String()})
}

// measureReplacement restarts the node without its data, as after the loss of its disk. If withIndex is set, it also
// measures the time until the node serves every search.
func (r *repairSide) measureReplacement(ctx context.Context, pacing faults.Pacing, withIndex bool) error {
	if err := r.lab.SetPacing(ctx, pacing); err != nil {
		return err
	}
	if err := r.node.Stop(); err != nil {
		return err
	}
	if err := os.RemoveAll(r.node.DataPath()); err != nil {
		return err
	}
	// The warm-up also tells the nodes that requests are arriving, so that the copy keeps to its share from the start.
	warmUp := interval{names: []string{"warm-up"}, rate: r.rate, length: r.Plan.WarmUp}
	if _, err := r.stage.runInterval(ctx, warmUp); err != nil {
		return err
	}
	began := time.Now()
	step, err := r.recoverNode(ctx, stepReplacement, began)
	if err != nil {
		return err
	}
	step.Pacing, step.DiskBytes = pacing, meter.DirSize(r.statePath())
	r.add(step)
	if withIndex {
		step, err = r.measureUntil(ctx, stepSearches, began, r.awaitSearches)
		if err != nil {
			return err
		}
		r.add(step)
	}
	return r.rest(ctx)
}

// statePath returns the directory of the node's records. Its name is storage.StateDir, which would link Pebble.
func (r *repairSide) statePath() string { return filepath.Join(r.node.DataPath(), "state") }

// recoverNode starts the node, and measures the clients until it is ready. It then votes in all of its shards again.
func (r *repairSide) recoverNode(ctx context.Context, name string, began time.Time) (RepairStep, error) {
	before := r.sourcesCPU()
	if err := r.node.Start(); err != nil {
		return RepairStep{}, err
	}
	if r.Apart {
		if err := leaveIdleTime(r.node.ProcessID()); err != nil {
			r.Plan.OnProgress("the recovering node competes with the clients for the cores: " + err.Error())
		}
	}
	step, err := r.measureUntil(ctx, name, began, r.awaitReady)
	if err != nil {
		return step, err
	}
	if name == stepReplacement {
		step.SourcesCPU = max(r.sourcesCPU()-before-r.usualCores*time.Since(began).Seconds(), 0)
	}
	metrics, err := meter.ReadMetrics(ctx, r.node.Admin)
	step.ReceivedBytes = int64(metrics.Sum("vertebra_transport_received_bytes_total"))
	step.Copied = metrics.Sum("vertebra_cluster_snapshot_pulled_bytes") > 0
	return step, err
}

// measureUntil measures the clients until await returns. The step's seconds count from began, when the node started.
func (r *repairSide) measureUntil(
	ctx context.Context, name string, began time.Time, await func(context.Context) error,
) (RepairStep, error) {
	step := RepairStep{Name: name}
	recovering, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	recovered := make(chan error, 1)
	go func() {
		defer cancel()
		err := await(recovering)
		step.Seconds, step.NodeCPU = time.Since(began).Seconds(), cpuSeconds(r.node)
		recovered <- err
	}()
	meanwhile := interval{names: []string{name}, rate: r.rate, length: r.Timeout, until: recovering}
	clients, err := r.stage.runInterval(ctx, meanwhile)
	cancel()
	if err := errors.Join(err, <-recovered); err != nil {
		return step, err
	}
	step.Clients = &clients
	return step, nil
}

func (r *repairSide) awaitReady(ctx context.Context) error {
	for !r.node.Ready(ctx) {
		if r.node.ProcessID() == 0 {
			return fmt.Errorf("harness: %s has exited", r.node.ID)
		}
		if err := faults.Sleep(ctx, readyPoll); err != nil {
			return fmt.Errorf("harness: %s has not recovered: %w", r.node.ID, err)
		}
	}
	return nil
}

// awaitSearches waits until the node has no search index left to build. It asks the node itself, because another's status
// would omit a report that is late.
func (r *repairSide) awaitSearches(ctx context.Context) error {
	isIndex := func(b placement.Backlog) bool { return b.Kind == placement.IndexBacklog }
	for {
		var status placement.Status
		decode := func(d *json.Decoder) error { return d.Decode(&status) }
		failed := r.node.CallAdmin(ctx, faults.AdminTimeout, http.MethodGet, "/cluster/v1/status", nil, decode)
		if failed == nil && !slices.ContainsFunc(status.Backlogs, isIndex) {
			return nil
		}
		if r.node.ProcessID() == 0 {
			return fmt.Errorf("harness: %s has exited", r.node.ID)
		}
		if err := faults.Sleep(ctx, searchPoll); err != nil {
			return fmt.Errorf("harness: %s has not rebuilt its search index: %w", r.node.ID, errors.Join(err, failed))
		}
	}
}

// copyPlainly copies and syncs every file below a directory, one at a time, and returns their size. All copies go to
// the one file at scratch, which it deletes.
func copyPlainly(dir, scratch string) (copied int64, err error) {
	to, err := os.Create(scratch)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, to.Close(), os.Remove(scratch)) }()
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		from, err := os.Open(path)
		if err != nil {
			return err
		}
		defer from.Close()
		// Hiding both files' types keeps the file system from sharing their blocks instead of copying them.
		n, err := io.Copy(struct{ io.Writer }{to}, struct{ io.Reader }{from})
		copied += n
		if err != nil {
			return err
		}
		return to.Sync()
	})
	return copied, err
}
