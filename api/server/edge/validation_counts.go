package edge

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/cluster/slowlog"
)

const (
	// maxFaultCounts bounds the rows of faultCounts. The row that has been idle longest makes room for a new one.
	maxFaultCounts = 1000
	// maxFieldBytes bounds FaultCount.Field.
	maxFieldBytes = 200
)

// FaultCount counts the writes of one application to one service that broke one rule.
type FaultCount struct {
	Application string `json:"application"`
	Service     string `json:"service"`
	Rule        string `json:"rule"`
	// Form is true if an override can make the rule warn.
	Form bool `json:"form"`
	// National is true if the rule warns unless an override enforces it.
	National bool  `json:"national,omitempty"`
	Rejected int64 `json:"rejected"`
	Warned   int64 `json:"warned"`
	// Last is the time of the latest such write, and Field the first field in it that broke the rule.
	Last  time.Time `json:"last"`
	Field string    `json:"field,omitempty"`
}

// FaultReport lists the counts of one node, or the sums of all, the latest first. Each node counts from its start.
type FaultReport struct {
	// At is the cluster's time.
	At     time.Time    `json:"at"`
	Faults []FaultCount `json:"faults"`
	// Missing lists the nodes whose counts are not in the sums.
	Missing []string `json:"missing,omitempty"`
}

// faultCounts counts rejections and warnings. The metrics have no label for the application, because the number of
// applications has no bound, so a table of limited size shows an operator which sender is broken.
type faultCounts struct {
	rejections, warnings *prometheus.CounterVec
	// invalid exists from the start, unlike the many series of rejections. It tells an alert whether those are new.
	invalid prometheus.Counter
	// askNodes is nil if there are no other nodes to ask.
	askNodes func(context.Context, slowlog.Query) slowlog.Report

	mu   sync.Mutex
	rows map[faultKey]*FaultCount
}

type faultKey struct {
	application, service string
	rule                 validate.Rule
}

func newFaultCounts() *faultCounts {
	return &faultCounts{
		rows: map[faultKey]*FaultCount{},
		invalid: prometheus.NewCounter(prometheus.CounterOpts{Name: "vertebra_api_invalid_writes_total",
			Help: "Writes and submitted lines rejected by validation, once each."}),
		rejections: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_validation_rejections_total",
			Help: "Writes and submitted lines rejected by validation, once for each rule that they broke."},
			[]string{"service", "rule"}),
		warnings: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_validation_warnings_total",
			Help: "Writes and submitted lines accepted with a warning, once for each rule that they broke."},
			[]string{"service", "rule"}),
	}
}

// add counts one write under each rule that its faults break.
func (c *faultCounts) add(now time.Time, application, service string, faults validate.Faults, warned bool) {
	application = application[:min(len(application), access.MaxAPIKeyBytes)]
	if !warned {
		c.invalid.Inc()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for rule := range faults.Rules().All() {
		row := c.row(faultKey{application, service, rule})
		first := slices.IndexFunc(faults, func(f validate.Fault) bool { return f.Rule == rule })
		row.Last, row.Field = now, fieldOf(faults[first])
		if warned {
			row.Warned++
			c.warnings.WithLabelValues(service, row.Rule).Inc()
		} else {
			row.Rejected++
			c.rejections.WithLabelValues(service, row.Rule).Inc()
		}
	}
}

// row returns the row of a key, and adds it if necessary. The caller holds mu.
func (c *faultCounts) row(key faultKey) *FaultCount {
	if row := c.rows[key]; row != nil {
		return row
	}
	if len(c.rows) >= maxFaultCounts {
		var oldest faultKey
		var last *FaultCount
		for k, row := range c.rows {
			if last == nil || row.Last.Before(last.Last) {
				oldest, last = k, row
			}
		}
		delete(c.rows, oldest)
	}
	key.application = strings.Clone(key.application)
	row := &FaultCount{Application: key.application, Service: key.service, Rule: key.rule.String(),
		Form: key.rule.IsForm(), National: key.rule.IsNational()}
	c.rows[key] = row
	return row
}

// fieldOf returns the path of a fault without any text that the client chose. The name of an unknown field could be
// that of a patient, so it returns the path of the object that has the field.
func fieldOf(f validate.Fault) string {
	path := f.Path
	if f.Rule == validate.UnknownField {
		path = f.Object
	}
	return strings.Clone(path[:min(len(path), maxFieldBytes)])
}

// list returns the rows, the latest first.
func (c *faultCounts) list() []FaultCount {
	c.mu.Lock()
	rows := make([]FaultCount, 0, len(c.rows))
	for _, row := range c.rows {
		rows = append(rows, *row)
	}
	c.mu.Unlock()
	return latestFirst(rows)
}

func latestFirst(rows []FaultCount) []FaultCount {
	slices.SortFunc(rows, func(a, b FaultCount) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Application, b.Application), cmp.Compare(a.Service, b.Service),
			cmp.Compare(a.Rule, b.Rule))
	})
	return rows
}

// share lets the nodes read each other's counts. They travel with the query for slow requests, which needs no leader.
func (c *faultCounts) share(log *slowlog.Log, askNodes func(context.Context, slowlog.Query) slowlog.Report) {
	if log == nil {
		return
	}
	c.askNodes = askNodes
	log.SetFaults(func() json.RawMessage {
		text, _ := json.Marshal(c.list()) // strings, numbers and times
		return text
	})
}

// sumOfNodes adds up the lists of several nodes.
func sumOfNodes(lists []json.RawMessage) ([]FaultCount, error) {
	var all []FaultCount
	for _, list := range lists {
		var rows []FaultCount
		if err := json.Unmarshal(list, &rows); err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	sums, places := []FaultCount{}, map[[3]string]int{}
	for _, row := range latestFirst(all) { // a sum keeps the time and the field of its first row
		key := [3]string{row.Application, row.Service, row.Rule}
		if i, found := places[key]; found {
			sums[i].Rejected += row.Rejected
			sums[i].Warned += row.Warned
			continue
		}
		places[key], sums = len(sums), append(sums, row)
	}
	return sums, nil
}

// ValidationAdminCalls returns the admin endpoint that reports the rejections and warnings of this node, or of all:
//
//	GET /admin/v1/validation/faults[?nodes=all]
func ValidationAdminCalls(e *Edge) []service.AdminCall {
	faults := func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
		if query.Get("nodes") != "all" || e.faults.askNodes == nil {
			return FaultReport{At: e.cluster.Now(), Faults: e.faults.list()}, nil
		}
		nodes := e.faults.askNodes(ctx, slowlog.Query{Faults: true, Limit: 1})
		sums, err := sumOfNodes(nodes.Faults)
		return FaultReport{At: e.cluster.Now(), Faults: sums, Missing: nodes.Missing}, err
	}
	return []service.AdminCall{{Pattern: "GET /admin/v1/validation/faults", Handle: faults}}
}
