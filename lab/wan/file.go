package wan

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

// ErrFile means that a conditions file is invalid.
var ErrFile = errors.New("wan: bad file")

// Bounds of a file.
const (
	maxFileBytes = 1 << 20
	maxNodes     = 64
	maxLines     = 4096
	maxDelay     = time.Minute
)

// Any matches every node in From or To.
const Any = "*"

// File describes the network conditions between nodes, as JSON:
//
//	{
//	  "nodes": {
//	    "n1": {"dc": "leeds", "peer": "127.0.0.1:7081", "gossip": "127.0.0.1:7946"},
//	    "n2": {"dc": "london", "peer": "127.0.0.1:7082", "gossip": "127.0.0.1:7947"}
//	  },
//	  "links": [
//	    {"from": "leeds", "to": "london", "delay": "10ms", "jitter": "1ms", "bytesPerSecond": 0, "bothWays": true}
//	  ],
//	  "cuts": [
//	    {"from": "n1", "to": "*", "cut": "stall", "bothWays": true}
//	  ]
//	}
//
// An endpoint is a node, a data centre or "*". For each direction, the last matching link and the last matching cut
// apply. Unmatched directions, and a node's traffic to itself, are unaffected.
type File struct {
	// Nodes by their ids.
	Nodes map[string]Place `json:"nodes,omitempty"`
	Links []LinkRule       `json:"links,omitempty"`
	Cuts  []CutRule        `json:"cuts,omitempty"`
}

// Place holds a node's data centre and addresses.
type Place struct {
	DataCentre string `json:"dc,omitempty"`
	Peer       string `json:"peer,omitempty"`
	Gossip     string `json:"gossip,omitempty"`
}

// LinkRule sets the conditions of the matching links.
type LinkRule struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Delay is one way. Up to Jitter is added to it, at random.
	Delay  Duration `json:"delay,omitempty"`
	Jitter Duration `json:"jitter,omitempty"`
	// Loss is the fraction of transmissions lost, from 0 to 1. Connections retransmit.
	Loss float64 `json:"loss,omitempty"`
	// If set, BytesPerSecond limits the total bandwidth of the link.
	BytesPerSecond int `json:"bytesPerSecond,omitempty"`
	// BothWays also applies the conditions in the reverse direction.
	BothWays bool `json:"bothWays,omitempty"`
}

// CutRule interrupts the traffic from From to To, and in the reverse direction too if BothWays is set.
type CutRule struct {
	From     string `json:"from"`
	To       string `json:"to"`
	Cut      Cut    `json:"cut"`
	BothWays bool   `json:"bothWays,omitempty"`
}

// Duration is a time.Duration that JSON has as text, such as "10ms".
type Duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = Duration(parsed)
	return err
}

// String is the cut's name in files.
func (c Cut) String() string {
	names := [...]string{"whole", "stall", "drop", "reset"}
	if c < 0 || int(c) >= len(names) {
		return fmt.Sprintf("cut %d", int(c))
	}
	return names[c]
}

// MarshalText implements encoding.TextMarshaler.
func (c Cut) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *Cut) UnmarshalText(text []byte) error {
	for known := Intact; known <= Reset; known++ {
		if known.String() == string(text) {
			*c = known
			return nil
		}
	}
	return fmt.Errorf("%.20q is not whole, stall, drop or reset", text)
}

// ParseFile parses and validates a file. It rejects unknown fields, so that a typo cannot silently disable a fault.
func ParseFile(data []byte) (f File, err error) {
	if len(data) > maxFileBytes {
		return f, fmt.Errorf("%w: over %d bytes", ErrFile, maxFileBytes)
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(&f); err != nil {
		return File{}, fmt.Errorf("%w: %w", ErrFile, err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return File{}, fmt.Errorf("%w: something follows the end", ErrFile)
	}
	return f, f.Check()
}

// Check returns the first validation error, wrapping ErrFile.
func (f File) Check() error {
	if len(f.Nodes) > maxNodes || len(f.Links)+len(f.Cuts) > maxLines {
		return fmt.Errorf("%w: over %d nodes or %d lines", ErrFile, maxNodes, maxLines)
	}
	for i, l := range f.Links {
		if l.From == "" || l.To == "" {
			return fmt.Errorf("%w: links[%d]: from and to are required", ErrFile, i)
		}
		if l.Loss < 0 || l.Loss > 1 {
			return fmt.Errorf("%w: links[%d]: a loss is between 0 and 1", ErrFile, i)
		}
		if min(l.Delay, l.Jitter) < 0 || max(l.Delay, l.Jitter) > Duration(maxDelay) || l.BytesPerSecond < 0 {
			return fmt.Errorf("%w: links[%d]: not between 0 and %v, or fewer than 0 bytes", ErrFile, i, maxDelay)
		}
	}
	for i, c := range f.Cuts {
		if c.From == "" || c.To == "" {
			return fmt.Errorf("%w: cuts[%d]: from and to are required", ErrFile, i)
		}
	}
	// Endpoints can be checked only if the file lists its nodes.
	if len(f.Nodes) == 0 {
		return nil
	}
	known := map[string]bool{Any: true}
	for id, place := range f.Nodes {
		known[id], known[place.DataCentre] = true, true
	}
	var ends []string
	for _, l := range f.Links {
		ends = append(ends, l.From, l.To)
	}
	for _, c := range f.Cuts {
		ends = append(ends, c.From, c.To)
	}
	for _, end := range ends {
		if !known[end] {
			return fmt.Errorf("%w: %.60q is neither a node nor a data centre of the file", ErrFile, end)
		}
	}
	return nil
}

// Write validates f and atomically replaces the file at path.
func (f File) Write(path string) (err error) {
	if err := f.Check(); err != nil {
		return err
	}
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	draft, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(draft.Name()))
		}
	}()
	_, err = draft.Write(append(data, '\n'))
	if err = errors.Join(err, draft.Close()); err != nil {
		return err
	}
	return os.Rename(draft.Name(), path)
}

// Conditions returns the conditions from one node to another.
func (f File) Conditions(from, to string) (c Conditions) {
	if from == to {
		return c
	}
	for _, l := range f.Links {
		if f.fits(l.From, l.To, l.BothWays, from, to) {
			c = Conditions{Delay: time.Duration(l.Delay), Jitter: time.Duration(l.Jitter), Loss: l.Loss, BytesPerSecond: l.BytesPerSecond}
		}
	}
	for _, l := range f.Cuts {
		if f.fits(l.From, l.To, l.BothWays, from, to) {
			c.Cut = l.Cut
		}
	}
	return c
}

func (f File) fits(lineFrom, lineTo string, bothWays bool, from, to string) bool {
	return f.names(lineFrom, from) && f.names(lineTo, to) ||
		bothWays && f.names(lineFrom, to) && f.names(lineTo, from)
}

// names reports whether an endpoint matches a node.
func (f File) names(end, node string) bool {
	return end == Any || end == node || end == f.Nodes[node].DataCentre
}

// nearDelay is the delay between data centres in the same region.
const nearDelay = time.Millisecond

// Preset returns named conditions between three regions: "uk" (10, 20 and 35 ms one way) or "wide" (40, 75 and 120 ms),
// with 10% jitter. Data centres are assigned to the regions round-robin.
func Preset(name string, dataCentres []string) (f File, err error) {
	// One way, in milliseconds, between the first and second of three places, the first and third, the second and third.
	delays, ok := map[string][3]int{"uk": {10, 20, 35}, "wide": {40, 75, 120}}[name]
	if !ok {
		return f, fmt.Errorf("%w: no conditions are called %.20q: want uk or wide", ErrFile, name)
	}
	for i, from := range dataCentres {
		for j, to := range dataCentres[:i] {
			delay := nearDelay
			if a, b := i%3, j%3; a != b {
				delay = time.Duration(delays[a+b-1]) * time.Millisecond // 0+1, 0+2, 1+2
			}
			f.Links = append(f.Links, LinkRule{From: to, To: from, Delay: Duration(delay), Jitter: Duration(delay / 10), BothWays: true})
		}
	}
	return f, nil
}
