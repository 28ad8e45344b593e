package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// ErrAdminRequest is returned if an admin request is rejected or gets no response.
var ErrAdminRequest = errors.New("faults: operator's call")

// AdminTimeout bounds an ordinary admin request, and CheckTimeout one that scans all data.
const (
	AdminTimeout = 5 * time.Second
	CheckTimeout = time.Minute
)

// CallAdmin sends an admin request to the node, and passes the response body to read.
func (n *Node) CallAdmin(ctx context.Context, patience time.Duration, method, path string, body any, read func(*json.Decoder) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+n.Admin+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrAdminRequest, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		var refusal struct {
			Error string `json:"error"`
		}
		_ = json.NewDecoder(response.Body).Decode(&refusal) // the error text is optional
		return fmt.Errorf("%w: %s at %s: status %d %s", ErrAdminRequest, path, n.ID, response.StatusCode, refusal.Error)
	}
	return read(json.NewDecoder(response.Body))
}

// callAdmin sends a cluster admin request to each running node until one succeeds.
func (l *Lab) callAdmin(ctx context.Context, method, path string, body, into any) (err error) {
	err = ErrAdminRequest
	for _, n := range l.Nodes {
		if !n.responsive() {
			continue
		}
		if err = n.CallAdmin(ctx, AdminTimeout, method, "/cluster/v1/"+path, body, func(d *json.Decoder) error { return d.Decode(into) }); err == nil {
			return nil
		}
	}
	return err
}

// Status returns the cluster status from the first node that responds.
func (l *Lab) Status(ctx context.Context) (s placement.Status, err error) {
	return s, l.callAdmin(ctx, http.MethodGet, "status", nil, &s)
}

// Command sends a cluster admin command and discards the response.
func (l *Lab) Command(ctx context.Context, path string, body any) error {
	return l.callAdmin(ctx, http.MethodPost, path, body, &struct{}{})
}

// retryCommand retries an admin command until it succeeds or ctx is done.
func (l *Lab) retryCommand(ctx context.Context, path string, body any) error {
	for {
		err := l.Command(ctx, path, body)
		if err == nil {
			return nil
		}
		if Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

// WaitHealthy waits until the cluster is healthy and no replica is moving.
func (l *Lab) WaitHealthy(ctx context.Context, patience time.Duration) error {
	return l.WaitUntil(ctx, patience, "all is well", func(s placement.Status) bool { return s.Healthy && s.Settled })
}

// stablePolls is the number of consecutive polls that must agree, since a node may not yet know of a change started at
// another.
const stablePolls = 3

// WaitUntil waits until the cluster status satisfies a condition for several consecutive polls.
func (l *Lab) WaitUntil(ctx context.Context, patience time.Duration, wanted string, is func(placement.Status) bool) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var last string
	for looks := 0; ; {
		now, err := l.Status(ctx)
		if err == nil && is(now) {
			looks++
		} else {
			looks = 0
		}
		if err == nil {
			last = now.Text()
		}
		if looks >= stablePolls {
			return nil
		}
		if Sleep(ctx, 250*time.Millisecond) != nil {
			return fmt.Errorf("faults: waited %v until %s: %w; last seen:\n%s", patience, wanted, errors.Join(err, ctx.Err()), last)
		}
	}
}

// holders returns the nodes that have a replica of the shard.
func holders(s placement.ShardStatus) (nodes []string) {
	for _, r := range s.Replicas {
		nodes = append(nodes, r.Node)
	}
	return nodes
}

// transfer transfers a shard's leadership to another voter.
type transfer struct{ draw int }

func (f *transfer) String() string { return "transfer" }

func (f *transfer) inject(ctx context.Context, l *Lab) error {
	status, err := l.Status(ctx)
	if err != nil || len(status.Shards) == 0 {
		return errNoTarget // no node responds
	}
	shard := status.Shards[f.draw%len(status.Shards)]
	others := slices.DeleteFunc(holders(shard), func(node string) bool { return node == shard.Leader })
	if len(others) == 0 {
		return errNoTarget
	}
	to := others[f.draw/len(status.Shards)%len(others)]
	if l.Command(ctx, fmt.Sprintf("shards/%d/transfer", shard.ID), map[string]string{"to": to}) != nil {
		return errNoTarget // rejected in the current state
	}
	return nil
}

func (f *transfer) heal(context.Context, *Lab) error { return nil }

// move moves a replica to a node that has none of the shard.
type move struct{ draw int }

func (f *move) String() string { return "move" }

func (f *move) inject(ctx context.Context, l *Lab) error {
	status, err := l.Status(ctx)
	if err != nil || len(status.Shards) == 0 {
		return errNoTarget
	}
	for i := range status.Shards {
		shard := status.Shards[(f.draw+i)%len(status.Shards)]
		for _, n := range status.Nodes {
			all := holders(shard)
			if !n.Up || len(all) == 0 || slices.Contains(all, n.ID) {
				continue
			}
			from := all[f.draw/len(status.Shards)%len(all)]
			if l.Command(ctx, fmt.Sprintf("shards/%d/move", shard.ID), map[string]string{"from": from, "to": n.ID}) == nil {
				return nil
			}
		}
	}
	return errNoTarget
}

func (f *move) heal(context.Context, *Lab) error { return nil }

// split starts a shard split, unless the halves would be smaller than 1/splitFactor of an initial shard.
type split struct{ draw int }

const splitFactor = 4

func (f *split) String() string { return "split" }

func (f *split) inject(ctx context.Context, l *Lab) error {
	status, err := l.Status(ctx)
	if err != nil || len(status.Shards) < 2 || len(status.Shards)-1+len(status.Splits) >= splitFactor*l.Config.Shards {
		return errNoTarget
	}
	shards := status.Shards[1:]
	for i := range shards {
		shard := shards[(f.draw+i)%len(shards)]
		if int(shard.High-shard.Low+2)*l.Config.Shards*splitFactor/2 >= record.Slots && l.Command(ctx, fmt.Sprintf("shards/%d/split", shard.ID), struct{}{}) == nil {
			return nil
		}
	}
	return errNoTarget
}

func (f *split) heal(context.Context, *Lab) error { return nil }

// brokenSplit is a split with another fault in the middle of it.
type brokenSplit struct {
	split
	after time.Duration
	by    fault
}

func (f *brokenSplit) String() string { return "split and " + f.by.String() }

func (f *brokenSplit) inject(ctx context.Context, l *Lab) error {
	if f.split.inject(ctx, l) != nil || Sleep(ctx, f.after) != nil {
		return errNoTarget
	}
	return f.by.inject(ctx, l)
}

func (f *brokenSplit) heal(ctx context.Context, l *Lab) error { return f.by.heal(ctx, l) }

// CompareReplicas waits for the cluster to settle, compares the replicas of all shards, and returns the differences.
func (l *Lab) CompareReplicas(ctx context.Context) (differ []string, err error) {
	if err := l.WaitHealthy(ctx, settleTimeout); err != nil {
		return nil, err
	}
	err = l.Nodes[0].CallAdmin(ctx, CheckTimeout, http.MethodPost, "/cluster/v1/check", struct{}{}, func(lines *json.Decoder) error {
		for {
			var c struct {
				Shard  uint32   `json:"shard"`
				Differ []string `json:"differ"`
				Error  string   `json:"error"`
				End    bool     `json:"end"`
			}
			if err := lines.Decode(&c); err != nil {
				return fmt.Errorf("%w: check ended early: %w", ErrAdminRequest, err)
			}
			for _, d := range c.Differ {
				differ = append(differ, fmt.Sprintf("shard %d: %s", c.Shard, d))
			}
			if c.Error != "" {
				return fmt.Errorf("%w: check: shard %d: %s", ErrAdminRequest, c.Shard, c.Error)
			}
			if c.End {
				return nil
			}
		}
	})
	return differ, err
}

// settleTimeout is how long moves may take after everything is healed.
const settleTimeout = 60 * time.Second

// Prepare sends a set-up request and checks its status. It does not retry, so call it before injecting faults.
func Prepare(ctx context.Context, to string, header http.Header, body string, want int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader([]byte(body)))
	if err != nil {
		return err
	}
	request.Header = header
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 500))
		return fmt.Errorf("faults: preparing the cluster: %s: %s", response.Status, text)
	}
	return nil
}
