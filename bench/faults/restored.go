package faults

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
)

// The kinds of findings in a restored cluster.
const (
	notAsItWas     = "not as it was"
	eventsDiffer   = "events differ"
	checkFinds     = "check finds something"
	notRestrictive = "wrong restriction"
)

// stampSlack allows for a snapshot's time being rounded up to a millisecond.
const stampSlack = time.Millisecond

var restoredAt = regexp.MustCompile(`as it was at (\S+),`)

// restore restores a point in time with the command line, starts a node on the result, and checks it.
func (b *restoreBench) restore(ctx context.Context, moment []string, exactly bool) (err error) {
	n, err := newNode(b.lab.dir, "restored")
	if err != nil {
		return err
	}
	lone := &lab{dir: b.lab.dir, config: b.config, nodes: []*node{n}, can: capabilities{help: b.lab.can.help}}
	n.binary, n.dataCentre = b.config.Binary, "elsewhere"
	defer func() { err = errors.Join(err, n.stop(), n.release()) }()
	if err := n.become(n.id, lone.arguments(n, n.id, 1)); err != nil {
		return err
	}
	arguments := slices.Concat([]string{"backup", "restore", b.archive, "--data", n.dataPath(), "--node-id", n.id, "--dc", n.dataCentre, "--exactly=" + strconv.FormatBool(exactly)}, moment)
	said, err := exec.CommandContext(ctx, n.binary, arguments...).CombinedOutput()
	stamp := restoredAt.FindSubmatch(said)
	if err != nil || stamp == nil {
		return fmt.Errorf("faults: %v: %w: %s", arguments, err, said)
	}
	at, err := time.Parse(time.RFC3339Nano, string(stamp[1]))
	if err := errors.Join(err, lone.startAll(ctx)); err != nil {
		return err
	}
	which := fmt.Sprintf("restored to %s, exactly %v", stamp[1], exactly)
	reader := newClient(checkPatience)
	defer reader.Close()
	read := func(number string) call.Answer {
		a, _ := reader.insist(ctx, readRequest(&subject{number: number}), auditPatience, retryPause, func() *node { return n })
		if a.Status != http.StatusOK && a.Status != http.StatusNotFound {
			b.find(wrongAnswer, nil, "%s: status %d", which, a.Status)
		}
		return a
	}

	versions, events := map[string]uint64{}, 0
	for _, s := range b.subjects.everybody() {
		a := read(s.number)
		if wrong := s.asItWas(at, b.began, a.Version(), familyOf(a.Body)); wrong != "" {
			b.find(notAsItWas, s, "%s: %s", which, wrong)
		}
		if a.Version() > 0 {
			versions[s.number], events = a.Version(), events+int(a.Version())-1
		}
	}
	for i, g := range b.guarded {
		restricted := gjson.GetBytes(read(g.number).Body, "meta.security.0.code").Str == "R"
		must := !g.asked.IsZero() && (!exactly || g.acknowledged.Before(at.Add(-stampSlack)))
		may := !g.asked.IsZero() && (!exactly || g.asked.Before(at))
		if must && !restricted || !may && restricted {
			b.find(notRestrictive, nil, "%s: restriction %d, asked for at %v, stands: %v", which, i, g.asked, restricted)
		}
	}
	if said, err := exec.CommandContext(ctx, n.binary, "cluster", "check", "--admin", n.admin).CombinedOutput(); err != nil {
		b.find(checkFinds, nil, "%s: %v: %s", which, err, said)
	}
	post, box := &eventBench{}, inbox{lone, client{call.NewClient(nil, checkPatience)}, restoredBox}
	defer box.reader.Close()
	arrived, err := box.await(ctx, events, time.Now().Add(checkPatience))
	post.compare(restoredBox, versions, arrived)
	for _, finding := range post.list() {
		b.find(eventsDiffer, nil, "%s: %s", which, finding)
	}
	b.result.Restored++
	b.result.People += len(versions)
	b.result.Events += len(arrived)
	b.result.Restrictions += len(b.guarded)
	if len(b.findings) > 0 {
		return errors.Join(err, n.stop(), os.Rename(n.dir, fmt.Sprint(n.dir, "-", b.result.Restored)))
	}
	return err
}

// asItWas explains why the patient cannot have had a version and value at the given time, or returns "" if it can.
// Version 0 means that the patient does not exist. Times in the history are relative to began.
func (s *subject) asItWas(at, began time.Time, version uint64, value string) string {
	least, written := uint64(0), version == 0 || version == 1 && value == s.first && s.asked.Before(at)
	if s.made.Before(at.Add(-stampSlack)) {
		least = 1
	}
	moment := at.Sub(began)
	for _, o := range s.history() {
		writes := o.Kind == kindWrite || o.Kind == kindCompare
		if writes && o.Outcome != mismatched && o.Expect+1 == version && o.Value == value && o.Call < moment {
			written = true
		}
		if o.Outcome == succeeded && o.Return < moment-stampSlack {
			if least = max(least, o.Version); writes {
				least = max(least, o.Expect+1)
			}
		}
	}
	switch {
	case version < least:
		return fmt.Sprintf("it has version %d, and %d had been shown", version, least)
	case !written:
		return fmt.Sprintf("it has a version %d that nobody had begun to write", version)
	}
	return ""
}
