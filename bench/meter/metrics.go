package meter

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Metrics are a node's metrics by name and labels, as its admin port shows them.
type Metrics map[string]float64

// Size and time limits of a scrape.
const (
	maxFiguresBytes = 8 << 20
	patience        = 2 * time.Second
)

// ReadMetrics scrapes the admin port at host:port. It returns nil for an empty address.
func ReadMetrics(ctx context.Context, admin string) (Metrics, error) {
	return Server{Admin: admin}.metrics(ctx)
}

func (s Server) metrics(ctx context.Context) (Metrics, error) {
	if s.Admin == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	scheme := "http://"
	if s.TLS != nil {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+s.Admin+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: s.TLS, DisableKeepAlives: true} // no connection outlives a process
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
