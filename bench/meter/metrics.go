package meter

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"vertebra/bench/outcome"
	"vertebra/cluster/placement"
	"vertebra/consensus/dial"
)

// Metrics are a node's metrics by name and labels, as its admin port shows them.
type Metrics map[string]float64

// Size and time limits of a scrape.
const (
	maxFiguresBytes = 8 << 20
	patience        = 2 * time.Second
)

// dialer is shared by all scrapes, so that a slow name server delays only the first.
var dialer dial.Dialer

// ReadMetrics scrapes the admin port at host:port. It returns nil for an empty address.
func ReadMetrics(ctx context.Context, admin string) (Metrics, error) {
	return Server{Admin: admin}.metrics(ctx)
}

func (s Server) metrics(ctx context.Context) (Metrics, error) {
	if s.Admin == "" {
		return nil, nil
	}
	ctx, cancel := dial.WithTimeout(ctx, patience, context.DeadlineExceeded)
	defer cancel()
	scheme := "http://"
	if s.TLS != nil {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+s.Admin+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	// No connection may outlive a process.
	transport := &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: s.TLS, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("meter: metrics: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("meter: metrics: %s", response.Status)
	}
	return parseMetrics(io.LimitReader(response.Body, maxFiguresBytes))
}

// parseMetrics parses the Prometheus text format, skipping malformed lines.
func parseMetrics(r io.Reader) (Metrics, error) {
	f := Metrics{}
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		line := lines.Text()
		cut := strings.LastIndexByte(line, ' ')
		if cut < 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if value, err := strconv.ParseFloat(line[cut+1:], 64); err == nil {
			f[line[:cut]] = value
		}
	}
	return f, lines.Err()
}

// Sum adds a metric up over its labels.
func (f Metrics) Sum(name string) (total float64) {
	for key, value := range f {
		if key == name || strings.HasPrefix(key, name+"{") {
			total += value
		}
	}
	return total
}

// readTimePattern matches the series that count reads and searches by band, and those that divide their time by cause.
var readTimePattern = regexp.MustCompile(
	`^vertebra_api_(?:timed_requests_total\{|wait_seconds_total\{cause="(\w+)",)from_ms="(\d+)",kind="(?:read|search)"`)

// readTimes returns nil for a node that does not time its reads.
func (f Metrics) readTimes() (times outcome.ReadTimes) {
	for key, value := range f {
		match := readTimePattern.FindStringSubmatch(key)
		if match == nil {
			continue
		}
		from, _ := strconv.Atoi(match[2]) // only digits match
		if cause := match[1]; cause != "" {
			times.Band(from).Seconds[cause] += value
		} else {
			times.Band(from).Reads += int64(value)
		}
	}
	return times
}

// nodesWithProblem returns the nodes for which the status has a problem of a kind.
func (f Metrics) nodesWithProblem(kind placement.Kind) (nodes []string) {
	for series := range f {
		if labels, found := strings.CutPrefix(series, `vertebra_cluster_problems{kind="`+string(kind)+`",node="`); found {
			node, _, _ := strings.Cut(labels, `"`)
			nodes = append(nodes, node)
		}
	}
	return nodes
}
