package scenarios

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/workloads"
)

// The kinds of findings in a restored cluster.
const (
	notAsItWas     = "not as it was"
	eventsDiffer   = "events differ"
	checkFinds     = "check finds something"
	notRestrictive = "wrong restriction"
)

var restoredAt = regexp.MustCompile(`as it was at (\S+),`)

// restore restores a point in time with the command line, starts a node on the result, and checks it.
func (b *restoreBench) restore(ctx context.Context, moment []string, exactly bool) (err error) {
	lone, err := b.Lab.Standalone("restored", "elsewhere")
	if err != nil {
		return err
	}
	n := lone.Nodes[0]
	defer func() { err = errors.Join(err, n.Stop(), n.Release()) }()
	arguments := slices.Concat([]string{"backup", "restore", b.archive, "--data", n.DataPath(), "--node-id", n.ID, "--dc", n.DataCentre, "--exactly=" + strconv.FormatBool(exactly)}, moment)
	output, err := exec.CommandContext(ctx, n.Binary, arguments...).CombinedOutput()
	stamp := restoredAt.FindSubmatch(output)
	if err != nil || stamp == nil {
		return fmt.Errorf("faults: %v: %w: %s", arguments, err, output)
	}
	at, err := time.Parse(time.RFC3339Nano, string(stamp[1]))
	if err := errors.Join(err, lone.StartAll(ctx)); err != nil {
		return err
	}
	which := fmt.Sprintf("restored to %s, exactly %v", stamp[1], exactly)
	reader := faults.NewClient(faults.CheckTimeout)
	defer reader.Close()
	read := func(number string) call.Response {
		a, _ := reader.Retry(ctx, faults.ReadRequest(&faults.Subject{Number: number}), faults.AuditTimeout, faults.RetryDelay, func() *faults.Node { return n })
		if a.Status != http.StatusOK && a.Status != http.StatusNotFound {
			b.AddFinding(faults.WrongResponse, nil, "%s: status %d", which, a.Status)
		}
		return a
	}

	versions, events := map[string]uint64{}, 0
	for _, s := range b.Subjects() {
		a := read(s.Number)
		if wrong := s.CheckAt(at, b.Began, a.Version(), faults.FamilyOf(a.Body)); wrong != "" {
			b.AddFinding(notAsItWas, s, "%s: %s", which, wrong)
		}
		if a.Version() > 0 {
			versions[s.Number], events = a.Version(), events+int(a.Version())-1
		}
	}
	unsignalled := map[string]bool{} // each restriction has one signal, even if the restore has reapplied it
	for i, g := range b.guarded {
		restricted := gjson.GetBytes(read(g.number).Body, "meta.security.0.code").Str == "R"
		if restricted {
			unsignalled[g.number] = true
		}
		must := !g.asked.IsZero() && (!exactly || g.acknowledged.Before(at.Add(-faults.TimestampSlack)))
		may := !g.asked.IsZero() && (!exactly || g.asked.Before(at))
		if must && !restricted || !may && restricted {
			b.AddFinding(notRestrictive, nil, "%s: restriction %d, requested at %v, in force: %v", which, i, g.asked, restricted)
		}
	}
	if output, err := exec.CommandContext(ctx, n.Binary, "cluster", "check", "--admin", n.Admin).CombinedOutput(); err != nil {
		b.AddFinding(checkFinds, nil, "%s: %v: %s", which, err, output)
	}
	post, box := &eventBench{}, inbox{lone, faults.Client{Client: call.NewClient(nil, faults.CheckTimeout)}, restoredBox}
	defer box.reader.Close()
	arrived, err := box.await(ctx, events+len(unsignalled), time.Now().Add(faults.CheckTimeout))
	var updates [][]byte
	for _, event := range arrived {
		if number, _ := workloads.ParseEvent(event); unsignalled[number] {
			delete(unsignalled, number)
		} else {
			updates = append(updates, event)
		}
	}
	if len(unsignalled) > 0 {
		b.AddFinding(eventsDiffer, nil, "%s: %d restrictions were not signalled", which, len(unsignalled))
	}
	post.compare(restoredBox, versions, updates)
	for _, finding := range post.list() {
		b.AddFinding(eventsDiffer, nil, "%s: %s", which, finding)
	}
	b.result.Restored++
	b.result.People += len(versions)
	b.result.Events += len(arrived)
	b.result.Restrictions += len(b.guarded)
	if len(b.Findings) > 0 {
		return errors.Join(err, n.Stop(), os.Rename(n.Dir, fmt.Sprint(n.Dir, "-", b.result.Restored)))
	}
	return err
}
