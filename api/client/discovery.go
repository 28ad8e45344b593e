package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

const (
	nodesPath = "/locator/v1/nodes"
	// refreshInterval is the mean time between refreshes. After a failure, the next one comes in minRefreshInterval.
	refreshInterval    = 10 * time.Second
	minRefreshInterval = time.Second
	// rejectedInterval is the time between requests to a cluster that does not list its nodes for this caller.
	rejectedInterval = 5 * time.Minute
	probeTimeout     = 2 * time.Second
	maxMembers       = 1024
)

// member is a node as the cluster lists it.
type member struct {
	ID         string     `json:"id"`
	DataCentre string     `json:"dataCentre"`
	HTTP       string     `json:"http"`
	GRPC       string     `json:"grpc"`
	Holds      slotRanges `json:"holds"`
	Leads      slotRanges `json:"leads"`
}

// slotRanges lists the first and last slots of shards.
type slotRanges [][2]record.Slot

func (s slotRanges) contains(slot record.Slot) bool {
	return slices.ContainsFunc(s, func(r [2]record.Slot) bool { return r[0] <= slot && slot <= r[1] })
}

// discovery keeps the routes current. One goroutine at a time uses it.
type discovery struct {
	client    *Client
	nextFetch time.Time
}

func (d *discovery) run(ctx context.Context) {
	p := d.client.pool
	for ctx.Err() == nil {
		select {
		case <-time.After(refreshInterval/2 + rand.N(refreshInterval)): // jitter spreads the clients out
		case <-p.routes.failed:
			pacing.Sleep(ctx, minRefreshInterval)
		case <-ctx.Done():
			return
		}
		_ = p.probeAll(ctx, probeTimeout) // the routes record the failures
		d.fetchNodes(ctx, 1)              // retries would delay the next health check
	}
}

// fetchNodes requests the list of nodes. On failure, the client keeps the nodes that it knows.
func (d *discovery) fetchNodes(ctx context.Context, maxAttempts int) {
	p, s := d.client.pool, d.client.session
	req, err := Request{Path: nodesPath}.prepare(s.credentials.Header, nil)
	if err != nil || p.config.DisableDiscovery || time.Now().Before(d.nextFetch) {
		return
	}
	c := &call{req: req, session: s, maxAttempts: maxAttempts}
	resp, err := p.run(ctx, c)
	switch failure, failed := errors.AsType[*Error](err); {
	case !failed:
		if members := parseMembers(c.endpoint, resp.Body); len(members) > 0 {
			p.routes.setMembers(members, p.config.EndpointsOnly)
			p.transport.discardAllBut(p.routes.list())
		}
	case !failure.isRejection():
		d.nextFetch = time.Now().Add(min(failure.RetryAfter, rejectedInterval))
	default:
		d.nextFetch = time.Now().Add(rejectedInterval)
	}
}

// parseMembers decodes the list of nodes that source returned, by endpoint. Each address gets the scheme of source and
// passes the checks of a configured endpoint. A remote node's loopback addresses are skipped, because they would refer
// to the client's own machine.
func parseMembers(source string, body []byte) map[string]member {
	var list struct {
		Nodes []member `json:"nodes"`
	}
	from, err := parseEndpoint(source)
	if err != nil || json.Unmarshal(body, &list) != nil {
		return nil
	}
	members := map[string]member{}
	for _, m := range list.Nodes[:min(len(list.Nodes), maxMembers)] {
		u, err := parseEndpoint(from.Scheme + "://" + m.HTTP)
		if err == nil && u.Path == "" && (isLoopback(from) || !isLoopback(u)) {
			members[u.String()] = m
		}
	}
	return members
}

// probeAll checks the health and round-trip time of every endpoint, without a token. It fails if none responds.
func (p *pool) probeAll(ctx context.Context, timeout time.Duration) error {
	nodes := p.routes.list()
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { errs[i] = p.probe(ctx, n.Endpoint, timeout) })
	}
	wg.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// probe checks one endpoint and records the result. It fails if there is no response.
func (p *pool) probe(ctx context.Context, endpoint string, timeout time.Duration) error {
	start := time.Now()
	x := &exchange{endpoint: endpoint, timeout: timeout, class: classHealthCheck}
	x.req = Request{Method: http.MethodGet, Path: "/readyz", Query: url.Values{"majority": {""}}, Header: http.Header{}}
	h := ready
	resp, err := p.send(ctx, x)
	if err == nil && resp.Status >= 500 {
		h, x.req.Query = cutOff, nil
		resp, err = p.send(ctx, x)
	}
	if err != nil {
		p.transport.discardFailed(endpoint, start, err)
		p.routes.observe(endpoint, healthAfter(err), 0)
		return fmt.Errorf("%s: %w", endpoint, err)
	}
	if resp.Status >= 500 { // a gateway may reject this path although it works
		h = unready
	}
	p.routes.observe(endpoint, h, time.Since(*x.sentAt.Load()))
	return nil
}
