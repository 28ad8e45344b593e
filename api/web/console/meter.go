package console

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	sampleEvery = 5 * time.Second
	// historyWindow is how far charts and slow requests go back.
	historyWindow = time.Hour
	// slowAfter is the time, in seconds, above which a request is listed as slow, and maxSlow how many lines that list has.
	slowAfter = 0.1
	maxSlow   = 8
)

// kinds lists the series in the charts, with their CSS classes.
var kinds = [...]struct{ Class, Name string }{{"read", "Reads"}, {"search", "Searches"}, {"write", "Writes"}}

// Metrics have only an operation's name, so it is classified by its leading verb. All other verbs count as writes.
var (
	readName = regexp.MustCompile(`/(Read|Get|View|List|Describe|Download|Validate|Verify|Prepare|Pseudonymise|Reidentify|` +
		`UserInfo|Leaders|Summarise|Retrieve|Open|Handshake|Identify|IssueHealthCards|SMARTConfiguration|OAuthMetadata)`)
	searchName = regexp.MustCompile(`/(Search|Find|Track|Count|Lookup|Match|Fetch|Sync)`)
	// noOperation matches the requests that were rejected before they reached an operation.
	noOperation = regexp.MustCompile(`/(refused|unrouted)$`)
)

// kindOf returns an operation's index in kinds, or false if it belongs to none.
func kindOf(operation string) (int, bool) {
	switch {
	case noOperation.MatchString(operation):
		return 0, false
	case readName.MatchString(operation):
		return 0, true
	case searchName.MatchString(operation):
		return 1, true
	}
	return 2, true
}

// tally counts all requests, and those with 4xx and 5xx responses.
type tally struct {
	calls, refused, failed float64
	// within counts, for each upper bound in seconds, the calls that took no longer. The last bound is infinite.
	within map[float64]float64
}

// plus adds a multiple of another tally.
func (t tally) plus(factor float64, other tally) tally {
	sum := tally{t.calls + factor*other.calls, t.refused + factor*other.refused, t.failed + factor*other.failed, map[float64]float64{}}
	maps.Copy(sum.within, t.within)
	for bound, calls := range other.within {
		sum.within[bound] += factor * calls
	}
	return sum
}

// quantile interpolates within a bucket, as Prometheus does, and returns that bucket's bounds too. All are 0 without calls.
func (t tally) quantile(q float64) (seconds, low, high float64) {
	rank, below := q*t.calls, 0.0
	for _, high = range slices.Sorted(maps.Keys(t.within)) {
		if calls := t.within[high]; calls >= rank && calls > below {
			if math.IsInf(high, 1) {
				return low, low, high
			}
			return low + (high-low)*(rank-below)/(calls-below), low, high
		}
		low, below = high, t.within[high]
	}
	return 0, 0, 0
}

// labelsOf returns a metric's labels by name.
func labelsOf[Label interface {
	GetName() string
	GetValue() string
}](pairs []Label) map[string]string {
	labels := map[string]string{}
	for _, pair := range pairs {
		labels[pair.GetName()] = pair.GetValue()
	}
	return labels
}

// sampleOf returns the API's cumulative counts.
func sampleOf(metrics prometheus.Gatherer) sample {
	totals := map[string]tally{}
	var reads waits
	families, _ := metrics.Gather() // partial results are still useful
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			labels := labelsOf(metric.GetLabel())
			operation := labels["service"] + "/" + labels["operation"]
			t := totals[operation]
			switch name, status := family.GetName(), labels["status"]; {
			case name == "vertebra_api_request_seconds":
				t.calls = float64(metric.GetHistogram().GetSampleCount())
				t.within = map[float64]float64{math.Inf(1): t.calls}
				for _, bucket := range metric.GetHistogram().GetBucket() {
					t.within[bucket.GetUpperBound()] = float64(bucket.GetCumulativeCount())
				}
			case name == "vertebra_api_requests_total" && status >= "500":
				t.failed += metric.GetCounter().GetValue()
			case name == "vertebra_api_requests_total" && status >= "400":
				t.refused += metric.GetCounter().GetValue()
			case name == "vertebra_api_reads_total":
				reads.Reads += metric.GetCounter().GetValue()
				continue
			case name == "vertebra_api_reads_waited_total":
				reads.Waited += metric.GetCounter().GetValue()
				continue
			default:
				continue
			}
			totals[operation] = t
		}
	}
	return sample{time.Now(), totals, reads}
}

// meter keeps an hour of traffic statistics by sampling the API's metrics, so it adds no cost to requests. Its size is
// bounded by historyWindow and the number of operations.
type meter struct {
	mu sync.Mutex
	// recent holds the samples that span the last minute, oldest first.
	recent []sample
	points []point
}

type sample struct {
	at time.Time
	// totals is keyed by service/operation.
	totals map[string]tally
	waits  waits
}

// point summarises the interval between two samples.
type point struct {
	at            time.Time
	rate, p99     [len(kinds)]float64
	calls, failed float64
	// totalRate includes the requests of no kind.
	totalRate float64
	// slowest is the operation that took longest, if that was slow.
	slowest slowCall
}

// slowCall records that Calls requests for an operation took between Low and High seconds, shortly before At.
type slowCall struct {
	Operation        string
	At               time.Time
	Calls, Low, High float64
}

// Unbounded reports whether it took longer than the last bucket measures.
func (s slowCall) Unbounded() bool { return math.IsInf(s.High, 1) }

func (m *meter) add(s sample) {
	now := s.at
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.recent); n > 0 && now.After(m.recent[n-1].at) {
		last, p := m.recent[n-1], point{at: now}
		var byKind [len(kinds)]tally
		for operation, total := range s.totals {
			t := total.plus(-1, last.totals[operation])
			if kind, ok := kindOf(operation); ok {
				byKind[kind] = byKind[kind].plus(1, t)
			}
			p.calls, p.failed = p.calls+t.calls, p.failed+t.failed
			if _, low, high := t.quantile(1); low >= slowAfter && low > p.slowest.Low {
				p.slowest = slowCall{operation, now, t.calls - t.within[low], low, high}
			}
		}
		p.totalRate = p.calls / now.Sub(last.at).Seconds()
		for i, t := range byKind {
			p.rate[i] = t.calls / now.Sub(last.at).Seconds()
			p.p99[i], _, _ = t.quantile(0.99)
		}
		m.points = append(slices.DeleteFunc(m.points, func(p point) bool { return now.Sub(p.at) > historyWindow }), p)
	}
	m.recent = append(m.recent[max(len(m.recent)-int(time.Minute/sampleEvery), 0):], s)
}

// traffic is the requests of this node as the page shows them.
type traffic struct {
	Charts []chart
	// Operations are those of the last minute, the most frequent first.
	Operations []operationRow
	// Waits covers the last minute too.
	Waits waits
	// Calls and Failed are the totals for Period, the range of the charts.
	Calls, Failed float64
	Period        string
	Slow          []slowCall
}

type operationRow struct {
	Name, Class                     string
	Rate, P50, P99, Refused, Failed float64
}

// traffic returns the statistics up to now. The charts shade the final lostFor, during which a node was lost.
func (m *meter) traffic(now time.Time, lostFor time.Duration) (t traffic) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.points) == 0 {
		return t
	}
	first, last := m.recent[0], m.recent[len(m.recent)-1]
	t.Waits = last.waits.since(first.waits)
	for operation, total := range last.totals {
		if d := total.plus(-1, first.totals[operation]); d.calls > 0 {
			row := operationRow{Name: operation, Rate: d.calls / last.at.Sub(first.at).Seconds(), Refused: d.refused, Failed: d.failed}
			if kind, ok := kindOf(operation); ok {
				row.Class = kinds[kind].Class
			}
			row.P50, _, _ = d.quantile(0.5)
			row.P99, _, _ = d.quantile(0.99)
			t.Operations = append(t.Operations, row)
		}
	}
	slices.SortFunc(t.Operations, func(a, b operationRow) int { return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Name, b.Name)) })
	for _, p := range m.points {
		t.Calls, t.Failed = t.Calls+p.calls, t.Failed+p.failed
		if p.slowest.Calls > 0 {
			t.Slow = append(t.Slow, p.slowest)
		}
	}
	slices.SortFunc(t.Slow, func(a, b slowCall) int { return cmp.Or(cmp.Compare(b.Low, a.Low), b.At.Compare(a.At)) })
	t.Slow = t.Slow[:min(len(t.Slow), maxSlow)]
	// Shorten the time axis on a recently started node, so that its data fills the chart.
	minutes := min(2*(int(now.Sub(m.points[0].at).Minutes())/2+1), int(historyWindow.Minutes()))
	t.Period = fmt.Sprintf("%d minutes", minutes)
	t.Charts = charts(m.points, now, time.Duration(minutes)*time.Minute, lostFor)
	return t
}
