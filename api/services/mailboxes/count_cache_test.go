package mailboxes

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"vertebra/storage/record"
)

// places is a fake inbox that counts the entries that are read.
type places struct {
	record.Reader
	t       *testing.T
	tallies CountCache
	waits   []string
	sent    int
	read    int
}

func (p *places) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return p.ScanFrom(subject, table, "")
}

func (p *places) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		first, _ := slices.BinarySearch(p.waits, from)
		for _, at := range p.waits[first:] {
			p.read++
			if !yield(record.Record{Key: record.Key{Subject: subject, Table: table, Rest: at}}, nil) {
				return
			}
		}
	}
}

func (p *places) add(n int) {
	for range n {
		p.sent++
		p.waits = append(p.waits, fmt.Sprintf("%08d", p.sent))
	}
}

func (p *places) take(from, to int) { p.waits = slices.Delete(p.waits, from, to) }

func (p *places) count() int {
	p.t.Helper()
	p.read = 0
	n, err := p.tallies.Count(p, "X26ABC2")
	if err != nil {
		p.t.Fatal(err)
	}
	return n
}

// The count has a constant cost, and stays exact while messages are collected in order.
func TestCountHasConstantCost(t *testing.T) {
	const most = exactCountLimit + 2*segmentLength + 5
	m := &places{t: t}
	for range 6 {
		m.add(200)
	}
	if n := m.count(); n != 1200 {
		t.Fatalf("%d wait, counted %d", 1200, n)
	}
	for len(m.waits) > 0 {
		if n := m.count(); n != len(m.waits) || m.read > most {
			t.Fatalf("%d wait, counted %d by reading %d", len(m.waits), n, m.read)
		}
		m.add(1)
		m.take(0, min(130, len(m.waits)))
	}
	if n := m.count(); n != 0 || len(m.tallies.of) != 0 {
		t.Errorf("nothing waits, counted %d; %d mailboxes are remembered", n, len(m.tallies.of))
	}
	m.add(MaxEstimate + 1000)
	for range 3 {
		if n := m.count(); n != MaxEstimate {
			t.Errorf("%d wait, counted %d", len(m.waits), n)
		}
	}
	if m.read > most {
		t.Errorf("read %d of %d", m.read, len(m.waits))
	}
}

// For any order of collection, the count is exact up to 100, is never too low, and converges.
func TestCountWithUnorderedCollection(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		m := &places{t: t}
		for range 40 {
			if len(m.waits) == 0 || r.IntN(5) < 2 {
				m.add(1 + r.IntN(200))
			} else {
				from := r.IntN(len(m.waits))
				m.take(from, min(len(m.waits), from+r.IntN(150)))
			}
			if n := m.count(); n < len(m.waits) || n != len(m.waits) && len(m.waits) <= exactCountLimit {
				t.Fatalf("seed %d: %d wait, counted %d", seed, len(m.waits), n)
			}
		}
		for range len(m.tallies.of["X26ABC2"].stretches) {
			m.count()
		}
		if n := m.count(); n != len(m.waits) {
			t.Errorf("seed %d: %d wait, still counted %d", seed, len(m.waits), n)
		}
	}
}
