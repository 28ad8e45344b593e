package scenarios

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/meter"
)

const (
	// idleWarmUp is the wait before the measurement, which lets elections and start-up work finish.
	idleWarmUp = 10 * time.Second
	// tcpEstablished is the state of a connection in the kernel's table.
	tcpEstablished = "01"
)

// IdleUsage is the resource usage of a node that receives no requests.
type IdleUsage struct {
	Node    string  `json:"node"`
	Seconds float64 `json:"seconds"`
	// Cores is the average CPU usage.
	Cores         float64 `json:"cores"`
	ResidentBytes int64   `json:"residentBytes"`
	HeapBytes     int64   `json:"heapBytes"`
	Goroutines    int     `json:"goroutines"`
	// Accepted and Gossip count the incoming connections to the peer and gossip addresses.
	Accepted int `json:"acceptedConnections"`
	Gossip   int `json:"gossipConnections"`
	Leads    int `json:"leads"`
}

// MeasureIdle starts a cluster and measures each node's resource usage without load.
func MeasureIdle(ctx context.Context, c faults.Config, alone time.Duration) (seen IdleResult, err error) {
	err = faults.WithLab(ctx, c, "idle", func(l *faults.Lab) error {
		if err := faults.Sleep(ctx, idleWarmUp); err != nil {
			return err
		}
		before := make([]usageSample, len(l.Nodes))
		for i, n := range l.Nodes {
			if before[i], err = sampleUsage(ctx, n); err != nil {
				return err
			}
		}
		if err := faults.Sleep(ctx, alone); err != nil {
			return err
		}
		for i, n := range l.Nodes {
			after, err := sampleUsage(ctx, n)
			if err != nil {
				return err
			}
			idle, err := idleUsage(n, before[i], after)
			if err != nil {
				return err
			}
			seen = append(seen, idle)
		}
		return errors.Join(l.Crashes()...)
	})
	return seen, err
}

// usageSample is a sample of a process's cumulative resource usage.
type usageSample struct {
	at      time.Time
	cpu     time.Duration
	figures meter.Metrics
}

func sampleUsage(ctx context.Context, n *faults.Node) (s usageSample, err error) {
	// Read the CPU time first, to exclude the cost of this metrics request.
	s.cpu, _ = meter.Server{Process: n.ProcessID()}.CPU()
	s.at = time.Now()
	s.figures, err = meter.ReadMetrics(ctx, n.Admin)
	return s, err
}

func idleUsage(n *faults.Node, before, after usageSample) (IdleUsage, error) {
	took := after.at.Sub(before.at)
	idle := IdleUsage{
		Node: n.ID, Seconds: took.Seconds(), Cores: (after.cpu - before.cpu).Seconds() / took.Seconds(),
		ResidentBytes: int64(after.figures["process_resident_memory_bytes"]), HeapBytes: int64(after.figures["go_memstats_heap_inuse_bytes"]),
		Goroutines: int(after.figures["go_goroutines"]), Leads: int(after.figures["vertebra_consensus_leading_shards"]),
	}
	for _, table := range []string{"tcp", "tcp6"} {
		file, err := os.Open(fmt.Sprintf("/proc/%d/net/%s", n.ProcessID(), table))
		if errors.Is(err, os.ErrNotExist) {
			continue // a machine without IPv6
		}
		if err != nil {
			return idle, err
		}
		accepted, errCount := establishedAt(file, n.Peer, n.Gossip)
		if err := errors.Join(errCount, file.Close()); err != nil {
			return idle, err
		}
		idle.Accepted += accepted[n.Peer]
		idle.Gossip += accepted[n.Gossip]
	}
	return idle, nil
}

// establishedAt counts the established connections in the kernel's TCP table by local address.
func establishedAt(table io.Reader, addresses ...string) (map[string]int, error) {
	ports := map[string]string{}
	for _, address := range addresses {
		_, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			return nil, err
		}
		ports[fmt.Sprintf("%04X", number)] = address
	}
	counts := map[string]int{}
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 || fields[3] != tcpEstablished {
			continue
		}
		_, port, _ := strings.Cut(fields[1], ":")
		if address, ours := ports[port]; ours {
			counts[address]++
		}
	}
	return counts, lines.Err()
}

// IdleResult is the result of [MeasureIdle].
type IdleResult []IdleUsage

// Wrong implements [faults.Report]. There is no threshold for resource usage.
func (seen IdleResult) Wrong() string { return "" }

// WriteText writes the usage of each node and the total.
func (seen IdleResult) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%-6s %8s %10s %9s %11s %12s %12s %6s\n",
		"node", "cores", "RSS MB", "heap MB", "goroutines", "connections", "gossip conns", "leads")
	total := IdleUsage{Node: "all"}
	line := func(i IdleUsage) {
		fmt.Fprintf(&b, "%-6s %8.3f %10.1f %9.1f %11d %12d %12d %6d\n", i.Node, i.Cores, float64(i.ResidentBytes)/1e6,
			float64(i.HeapBytes)/1e6, i.Goroutines, i.Accepted, i.Gossip, i.Leads)
	}
	for _, i := range seen {
		line(i)
		total.Cores, total.ResidentBytes, total.HeapBytes = total.Cores+i.Cores, total.ResidentBytes+i.ResidentBytes, total.HeapBytes+i.HeapBytes
		total.Goroutines, total.Accepted, total.Gossip = total.Goroutines+i.Goroutines, total.Accepted+i.Accepted, total.Gossip+i.Gossip
		total.Leads += i.Leads
	}
	line(total)
	_, err := io.WriteString(w, b.String())
	return err
}
