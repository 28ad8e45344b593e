package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/cluster/placement"
)

const (
	// summaryTimeout limits the delay that a hung node adds to the page.
	summaryTimeout = time.Second
	// trendPoints is the length of a data centre's chart, in samples.
	trendPoints = int(5 * time.Minute / sampleEvery)
)

// summary describes the last minute of a node's requests, or the sum of several nodes. Nodes of different releases
// exchange it as JSON, so its field names must not change.
type summary struct {
	Rate, Requests, Rejected, Failed float64
	// ReadsWithin is the histogram of read latency, as in tally.within. Percentiles themselves could not be added.
	ReadsWithin map[string]float64
	Waits       waits
	// Rates and FailureRates are per second, the newest first. They have no times, because the nodes' clocks differ.
	Rates, FailureRates [trendPoints]float64
	// If set, Admin is the address at which the node's admin port listens.
	Admin string `json:",omitempty"`
}

// Summary returns this node's recent traffic and its admin address, for the consoles of all nodes.
func (c *Console) Summary() json.RawMessage {
	s := c.meter.summary()
	s.Admin = c.config.Address
	text, _ := json.Marshal(s) // finite numbers
	return text
}

func (m *meter) summary() summary {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := summary{ReadsWithin: map[string]float64{}}
	if len(m.points) == 0 {
		return s
	}
	first, last := m.recent[0], m.recent[len(m.recent)-1]
	for operation, total := range last.totals {
		t := total.plus(-1, first.totals[operation])
		s.Requests += t.calls
		s.Rejected += t.refused
		s.Failed += t.failed
		if readName.MatchString(operation) {
			for bound, count := range t.within {
				s.ReadsWithin[fmt.Sprint(bound)] += count
			}
		}
	}
	s.Rate = s.Requests / last.at.Sub(first.at).Seconds()
	s.Waits = last.waits.since(first.waits)
	for age := range min(len(m.points), trendPoints) {
		p := m.points[len(m.points)-1-age]
		s.Rates[age] = p.totalRate
		s.FailureRates[age] = s.Rates[age] * p.failed / max(p.calls, p.failed, 1)
	}
	return s
}

func (s *summary) add(other summary) {
	s.Rate += other.Rate
	s.Requests += other.Requests
	s.Rejected += other.Rejected
	s.Failed += other.Failed
	s.Waits.Reads += other.Waits.Reads
	s.Waits.Waited += other.Waits.Waited
	for bound, count := range other.ReadsWithin {
		s.ReadsWithin[bound] += count
	}
	for age := range trendPoints {
		s.Rates[age] += other.Rates[age]
		s.FailureRates[age] += other.FailureRates[age]
	}
}

// ReadLatency returns a quantile in seconds, or 0 if there were no reads.
func (s summary) ReadLatency(q float64) float64 {
	reads := tally{within: map[float64]float64{}}
	for text, count := range s.ReadsWithin {
		bound, _ := strconv.ParseFloat(text, 64) // written by meter.summary
		reads.within[bound] = count
		reads.calls = max(reads.calls, count)
	}
	seconds, _, _ := reads.quantile(q)
	return seconds
}

// centres is the traffic of the whole cluster.
type centres struct {
	Rows             []*centreRow
	Requests, Failed float64
	// Peak is the highest rate in any chart. All charts have the same scale.
	Peak float64
	// Missing lists the nodes that sent no summary.
	Missing []string
}

// centreRow is the traffic of a data centre. Of its Nodes, Reporting have sent a summary.
type centreRow struct {
	summary
	Name             string
	Nodes, Reporting int
}

// Peak returns the highest rate in the data centre's chart.
func (r *centreRow) Peak() float64 { return slices.Max(r.Rates[:]) }

func (c *Console) summaries(ctx context.Context) map[string]json.RawMessage {
	if c.config.Summaries == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	return c.config.Summaries(ctx)
}

// centresOf adds up the nodes' summaries for each data centre.
func centresOf(s placement.Status, summaries map[string]json.RawMessage) (all centres) {
	rows := map[string]*centreRow{}
	for _, node := range s.Members() {
		row := rows[node.DataCentre]
		if row == nil {
			row = &centreRow{Name: node.DataCentre, summary: summary{ReadsWithin: map[string]float64{}}}
			rows[node.DataCentre] = row
		}
		row.Nodes++
		var reported summary
		if err := json.Unmarshal(summaries[node.ID], &reported); err != nil {
			all.Missing = append(all.Missing, node.ID)
			continue
		}
		row.Reporting++
		row.add(reported)
		all.Requests += reported.Requests
		all.Failed += reported.Failed
		all.Peak = max(all.Peak, row.Peak())
	}
	all.Rows = slices.SortedFunc(maps.Values(rows), func(a, b *centreRow) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Trend draws rates as an SVG path in a box of 100 by 100, with the newest on the right. It returns "" if all are zero.
func (c centres) Trend(rates [trendPoints]float64) string {
	if slices.Max(rates[:]) == 0 {
		return ""
	}
	points := make([]string, trendPoints)
	for age, rate := range rates {
		points[age] = fmt.Sprintf("%.1f %.0f", 100-100*float64(age)/float64(trendPoints-1), 100-100*rate/c.Peak)
	}
	return "M" + strings.Join(points, "L")
}
