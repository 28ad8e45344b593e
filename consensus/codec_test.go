package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"vertebra/lab/property"
)

func proposalsOf() *rapid.Generator[[]Proposal] {
	one := rapid.Custom(func(t *rapid.T) Proposal {
		return Proposal{
			Footprint: rapid.SliceOfN(rapid.Uint64(), 0, 5).Draw(t, "footprint"),
			Payload:   bytes.Repeat(rapid.SliceOfN(rapid.Byte(), 0, 300).Draw(t, "payload"), rapid.SampledFrom([]int{1, 30}).Draw(t, "times")),
		}
	})
	return rapid.SliceOfN(one, 0, 20)
}

func TestEntryRoundTrip(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		proposals := proposalsOf().Draw(t, "proposals")
		size := entryHeaderSize
		var want Footprint
		for _, p := range proposals {
			size += p.size()
			want.Whole = want.Whole || len(p.Footprint) == 0
			want.Hashes = append(want.Hashes, p.Footprint...)
		}
		data := appendEntry(nil, proposals)
		if len(data) > size {
			t.Fatalf("%d bytes, promised at most %d", len(data), size)
		}
		if rapid.Bool().Draw(t, "compressed") {
			data = compressed(data)
		}
		got, err := entryFootprint(data)
		if err != nil || got.Whole != want.Whole || !slices.Equal(got.Hashes, want.Hashes) {
			t.Fatalf("footprint %v (%v), want %v", got, err, want)
		}
		payloads, err := EntryPayloads(nil, data)
		if err != nil || len(payloads) != len(proposals) {
			t.Fatalf("%d payloads of %d: %v", len(payloads), len(proposals), err)
		}
		for i, p := range payloads {
			if !bytes.Equal(p, proposals[i].Payload) {
				t.Fatalf("payload %d differs", i)
			}
		}
		cut := rapid.IntRange(0, len(data)-1).Draw(t, "cut")
		if _, err := EntryPayloads(nil, data[:cut]); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("cut at %d of %d: %v", cut, len(data), err)
		}
	})
}

// Entries with similar payloads are compressed, and incompressible ones are left unchanged.
func TestEntriesAreCompressedWhereItSaves(t *testing.T) {
	people, noise, random := make([]Proposal, 50), make([]Proposal, 50), rand.NewChaCha8([32]byte{7})
	for i := range people {
		people[i].Payload = fmt.Appendf(nil, `{"resourceType":"Patient","id":"%d","name":[{"use":"usual","family":"Family%d"}]}`, 9_000_000_000+i, i)
		noise[i].Payload = make([]byte, 80)
		_, _ = random.Read(noise[i].Payload) // it never fails
	}
	for _, c := range []struct {
		says      string
		proposals []Proposal
		atMost    int // percent
	}{{"fifty people", people, 40}, {"one", people[:1], 100}, {"noise", noise, 100}} {
		plain := appendEntry(nil, c.proposals)
		data := compressed(plain)
		if percent := 100 * len(data) / len(plain); percent > c.atMost || c.atMost == 100 && !bytes.Equal(data, plain) {
			t.Errorf("%s: %d bytes of %d", c.says, len(data), len(plain))
		}
		if cap(data) > len(data)+len(data)/4 && c.atMost < 100 {
			t.Errorf("%s: the log's cache would keep %d bytes for %d", c.says, cap(data), len(data))
		}
	}
}

// The error for an unknown flag suggests that a newer release wrote the entry.
func TestAnEntryOfANewerBuild(t *testing.T) {
	data := appendEntry(nil, []Proposal{{Payload: []byte("payload")}})
	data[1] |= 1 << 7 // a future flag
	if _, err := EntryPayloads(nil, data); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "newer build") {
		t.Errorf("read with %v", err)
	}
}

func TestTooManyHashesTouchTheWholeGroup(t *testing.T) {
	data := appendEntry(nil, []Proposal{{Footprint: []uint64{1}}, {Footprint: make([]uint64, maxFootprint+1)}})
	if f, err := entryFootprint(data); err != nil || !f.Whole || !slices.Equal(f.Hashes, []uint64{1}) {
		t.Errorf("got %v, %v", f, err)
	}
	marker := appendEntry(nil, nil)
	if f, err := entryFootprint(marker); err != nil || f.Whole || f.Hashes != nil {
		t.Errorf("a marker touches %v, %v", f, err)
	}
}

func TestLogEntryRoundTrip(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		want := raft.Log{
			Index:      rapid.Uint64().Draw(t, "index"),
			Term:       rapid.Uint64().Draw(t, "term"),
			Type:       raft.LogType(rapid.Byte().Draw(t, "type")),
			Data:       rapid.SliceOfN(rapid.Byte(), 0, 50).Draw(t, "data"),
			Extensions: rapid.SliceOfN(rapid.Byte(), 0, 50).Draw(t, "extensions"),
		}
		if at := rapid.Int64().Draw(t, "at"); at != 0 {
			want.AppendedAt = time.Unix(0, at)
		}
		data := appendLogEntry(nil, &want)
		if len(data) > logEntrySize(&want) {
			t.Fatalf("%d bytes, promised at most %d", len(data), logEntrySize(&want))
		}
		var got raft.Log
		if err := decodeLogEntry(data, want.Index, &got); err != nil {
			t.Fatal(err)
		}
		if got.Index != want.Index || got.Term != want.Term || got.Type != want.Type || !got.AppendedAt.Equal(want.AppendedAt) ||
			!bytes.Equal(got.Data, want.Data) || !bytes.Equal(got.Extensions, want.Extensions) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
		if err := decodeLogEntry(data, want.Index+1, &got); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("found at the wrong index: %v", err)
		}
	})
}

// FuzzEntry checks that decoding never panics and that accepted entries round-trip.
func FuzzEntry(f *testing.F) {
	f.Add(appendEntry(nil, nil))
	f.Add(appendEntry(nil, []Proposal{{Payload: []byte("x")}}))
	f.Add(appendEntry(nil, []Proposal{{Footprint: []uint64{1, 2}, Payload: []byte("xy")}, {Payload: nil}}))
	f.Add(compressed(appendEntry(nil, []Proposal{{Footprint: []uint64{1, 2}, Payload: bytes.Repeat([]byte("xyz"), 1000)}})))
	f.Add([]byte{1, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Add([]byte{1, 1, 0, 0x80, 0x80, 0x80, 0x80, 0x10})
	f.Fuzz(func(t *testing.T, data []byte) {
		footprint, err := entryFootprint(data)
		if err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
		payloads, err := EntryPayloads(nil, data)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		proposals := make([]Proposal, len(payloads))
		for i, p := range payloads {
			proposals[i].Payload = p
		}
		again, err := EntryPayloads(nil, appendEntry(nil, proposals))
		if err != nil || !slices.EqualFunc(again, payloads, bytes.Equal) {
			t.Fatalf("payloads of %x changed: %v; footprint %v", data, err, footprint)
		}
	})
}

// FuzzLogEntry checks that decoding a stored entry never panics.
func FuzzLogEntry(f *testing.F) {
	f.Add(appendLogEntry(nil, &raft.Log{Index: 1, Term: 1, Data: []byte("x")}), uint64(1))
	f.Add(appendLogEntry(nil, &raft.Log{Index: 2, Extensions: []byte("e"), AppendedAt: time.Unix(1, 2)}), uint64(2))
	f.Add([]byte{1}, uint64(0))
	f.Fuzz(func(t *testing.T, data []byte, index uint64) {
		var l raft.Log
		if err := decodeLogEntry(data, index, &l); err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		var again raft.Log
		if err := decodeLogEntry(appendLogEntry(nil, &l), index, &again); err != nil || again.Term != l.Term ||
			!bytes.Equal(again.Data, l.Data) || !bytes.Equal(again.Extensions, l.Extensions) {
			t.Fatalf("%+v became %+v: %v", l, again, err)
		}
	})
}

func TestSnapshotDataRoundTrip(t *testing.T) {
	applied, meta, err := decodeSnapshotData(encodeSnapshotData(77, []byte("meta")))
	if err != nil || applied != 77 || string(meta) != "meta" {
		t.Errorf("got %d, %q, %v", applied, meta, err)
	}
	if _, _, err := decodeSnapshotData([]byte("short")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("short data: %v", err)
	}
}
