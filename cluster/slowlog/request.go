package slowlog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard/readtrace"
)

// Millis is a duration in milliseconds.
type Millis float64

// MillisOf converts a duration, to the microsecond.
func MillisOf(d time.Duration) Millis { return Millis(d.Microseconds()) / 1000 }

// String formats the duration with its unit.
func (m Millis) String() string {
	if m < 10 {
		return fmt.Sprintf("%.1f ms", float64(m))
	}
	return fmt.Sprintf("%.0f ms", float64(m))
}

// Request describes a slow request.
type Request struct {
	// ID is the request ID in lower case, or "" if the client sent no UUID.
	ID        string    `json:"id,omitempty"`
	Node      string    `json:"node"`
	Ended     time.Time `json:"ended"`
	Service   string    `json:"service"`
	Operation string    `json:"operation"`
	Status    int       `json:"status"`
	Took      Millis    `json:"ms"`
	// Waits divides Took, longest first. It omits waits below a thousandth of it.
	Waits []Wait `json:"waits"`
	// If set, Peer is the other node for which the request waited longest.
	Peer string `json:"peer,omitempty"`
	// Avoided lists the nodes that the request went around, because they or the links to them were slow or had failed.
	Avoided []string `json:"avoided,omitempty"`
	// Runtime covers the seconds in which the request ran, for the whole process.
	Runtime Runtime `json:"runtime"`
}

// Wait is the time that a request spent on one cause.
type Wait struct {
	Cause string `json:"cause"`
	// Remote means that the time was spent on another node.
	Remote bool   `json:"remote,omitempty"`
	Took   Millis `json:"ms"`
}

// Label returns the cause and where it arose.
func (w Wait) Label() string {
	if w.Remote {
		return "remote " + w.Cause
	}
	return w.Cause
}

// SetTimes sets Took, Waits, Peer and Avoided.
func (r *Request) SetTimes(b *readtrace.Breakdown) {
	r.Took = MillisOf(b.Local.Sum() + b.Remote.Sum())
	for c := range readtrace.Causes {
		if took := MillisOf(b.Local[c]); took > r.Took/1000 {
			r.Waits = append(r.Waits, Wait{Cause: c.String(), Took: took})
		}
		if took := MillisOf(b.Remote[c]); took > r.Took/1000 {
			r.Waits = append(r.Waits, Wait{Cause: c.String(), Remote: true, Took: took})
		}
	}
	slices.SortStableFunc(r.Waits, func(a, b Wait) int { return cmp.Compare(b.Took, a.Took) })
	r.Avoided = b.Avoided
	if server, err := placement.ParseServer(b.Server); err == nil {
		r.Peer = server.Node
	}
}

// Summary lists the waits on one line.
func (r Request) Summary() string {
	parts := make([]string, len(r.Waits))
	for i, w := range r.Waits {
		parts[i] = w.Label() + " " + w.Took.String()
	}
	return strings.Join(parts, ", ")
}

// The default and the maximum of Query.Limit.
const (
	DefaultLimit = 20
	MaxLimit     = 500
)

// Query selects the most recent slow requests.
type Query struct {
	// If set, ID is the request ID to find, in either case.
	ID    string `json:"id,omitempty"`
	Limit int    `json:"limit,omitempty"`
	// If set, Before selects the requests that ended earlier. It continues a list after its last request.
	Before time.Time `json:"before,omitzero"`
	// Traffic asks for each node's summary of all its requests, instead of the slow ones.
	Traffic bool `json:"traffic,omitempty"`
	// Faults asks for each node's counts of invalid writes, instead of the slow requests.
	Faults bool `json:"faults,omitempty"`
}

func (q Query) isTooLate(r Request) bool { return !q.Before.IsZero() && !r.Ended.Before(q.Before) }

// IsAnsweredBy reports whether one node's report answers the query. A node that is still starting has no counts of
// invalid writes, and lists its latest requests instead.
func (q Query) IsAnsweredBy(r Report) bool { return !q.Faults || len(r.Faults) > 0 }

func (q Query) limit() int {
	if q.Limit <= 0 {
		return DefaultLimit
	}
	return min(q.Limit, MaxLimit)
}

// Report is the result of a query.
type Report struct {
	// Requests has the newest first.
	Requests []Request `json:"requests"`
	// Since is the time from which every responding node still has all its slow requests.
	Since time.Time `json:"since"`
	// Missing lists the nodes that did not respond, or cannot answer the query yet.
	Missing []string `json:"missing,omitempty"`
	// Traffic holds the summaries by node ID; see [Log.SetTraffic].
	Traffic map[string]json.RawMessage `json:"traffic,omitempty"`
	// Faults has the counts of each node; see [Log.SetFaults].
	Faults []json.RawMessage `json:"faults,omitempty"`
}

// Merge combines the reports of several nodes.
func (q Query) Merge(reports []Report) Report {
	all := Report{Requests: []Request{}}
	if q.Traffic {
		all.Traffic = map[string]json.RawMessage{}
	}
	for _, r := range reports {
		maps.Copy(all.Traffic, r.Traffic)
		all.Requests = append(all.Requests, r.Requests...)
		all.Faults = append(all.Faults, r.Faults...)
		all.Missing = append(all.Missing, r.Missing...)
		if r.Since.After(all.Since) {
			all.Since = r.Since
		}
	}
	slices.SortStableFunc(all.Requests, func(a, b Request) int { return b.Ended.Compare(a.Ended) })
	all.Requests = all.Requests[:min(len(all.Requests), q.limit())]
	return all
}
