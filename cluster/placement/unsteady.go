package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Symptom is the reason why one node finds another unsteady.
type Symptom string

// The symptoms.
const (
	// Intermittent means that the connection breaks, or is silent for seconds, again and again.
	Intermittent Symptom = "intermittent"
	// Pausing means that the node is often silent for a fraction of a second.
	Pausing Symptom = "pausing"
	// Lossy means that many round trips are delayed, as by lost packets.
	Lossy Symptom = "lossy"
	// SlowToStore means that the node acknowledges log entries late.
	SlowToStore Symptom = "slow"
)

// Symptoms returns every symptom, each before those that it can cause.
func Symptoms() []Symptom { return []Symptom{Intermittent, Pausing, Lossy, SlowToStore} }

// Gravest returns the symptom that comes first in [Symptoms]. If neither is listed, it returns b.
func Gravest(a, b Symptom) Symptom {
	for _, s := range Symptoms() {
		if s == a || s == b {
			return s
		}
	}
	return b
}

// advice describes a symptom to the operator.
func (s Symptom) advice() string {
	switch s {
	case Intermittent:
		return "connections keep failing; check the network"
	case Pausing:
		return "responses keep pausing; check the machine and the network"
	case Lossy:
		return "packets are lost or delayed; check the network"
	case SlowToStore:
		return "log entries are stored late; check the disk and the network"
	}
	return string(s) // from a later release
}

// Blame holds the symptoms of each unsteady node, by its ID and then by that of the observer.
type Blame map[string]map[string]Symptom

// NewBlame combines the verdicts in the nodes' reports, by node ID. A sick node may see its own fault in a healthy
// peer, so a verdict is dropped if its observer is more widely blamed than its subject. Both ends of a bad link remain.
func NewBlame(nodes []Node, reports map[string]*Health) Blame {
	type verdict struct {
		observer, subject string
		symptom           Symptom
	}
	// source is an independent observer: a whole other data centre, or one node of the subject's own.
	type source struct{ subject, centre, node string }
	var verdicts []verdict
	sources := map[source]bool{}
	for _, observer := range nodes {
		report := reports[observer.ID]
		if report == nil || observer.State == Joining || observer.State == Removed {
			continue
		}
		for _, subject := range nodes {
			symptom := report.Unsteady[subject.Server()]
			if symptom == "" {
				continue
			}
			verdicts = append(verdicts, verdict{observer.ID, subject.ID, symptom})
			from := source{subject: subject.ID, centre: observer.DataCentre}
			if observer.DataCentre == subject.DataCentre {
				from.node = observer.ID
			}
			sources[from] = true
		}
	}
	breadth := map[string]int{}
	for from := range sources {
		breadth[from.subject]++
	}
	blame := Blame{}
	for _, v := range verdicts {
		if breadth[v.observer] > breadth[v.subject] {
			continue
		}
		if blame[v.subject] == nil {
			blame[v.subject] = map[string]Symptom{}
		}
		blame[v.subject][v.observer] = v.symptom
	}
	return blame
}

// symptom returns a node's gravest symptom, or "" if it is steady.
func (b Blame) symptom(node string) (gravest Symptom) {
	for _, s := range b[node] {
		gravest = Gravest(gravest, s)
	}
	return gravest
}

// steadyVoters returns those of the voters, which are indexes into d.nodes, that are steady, or all if none is.
func (d *draft) steadyVoters(voters []int) []int {
	isUnsteady := func(i int) bool { return d.settings.Blame.symptom(d.nodes[i].ID) != "" }
	if steady := slices.DeleteFunc(slices.Clone(voters), isUnsteady); len(steady) > 0 {
		return steady
	}
	return voters
}

// unsteadyProblems names the unsteady nodes. Where the blame is mutual, it names the links.
func (s Status) unsteadyProblems(blame Blame) (found []Problem) {
	for _, n := range s.Nodes {
		if n.Unsteady == "" || n.Unsteady == SlowToStore && n.Busy.Slow { // a slow disk has its own note
			continue
		}
		observers := slices.Sorted(maps.Keys(blame[n.ID]))
		format := "%s (%s) has an unsteady link to %s: %s"
		if slices.ContainsFunc(observers, func(observer string) bool { return blame[observer][n.ID] == "" }) {
			format = "%s (%s) is unsteady, as seen from %s: %s"
		}
		text := fmt.Sprintf(format, n.ID, orDash(n.DataCentre), strings.Join(observers, " and "), n.Unsteady.advice())
		found = append(found, Problem{Severity: Note, Node: n.ID, Text: text})
	}
	return found
}
