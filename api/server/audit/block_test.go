package audit

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/index"
	"vertebra/lab/property"
	"vertebra/storage/record"
)

func recordsOf(n int) (all []Record) {
	for i := range n {
		e := anAccess(i)
		e.Subjects = []record.Subject{record.Subject(fmt.Sprintf("90000%05d", i%97))}
		all = append(all, Record{Log: "n1@ab", Number: uint64(100 + i), Entry: e})
	}
	return all
}

// linesOf encodes records as lines.
func linesOf(records []Record) (lines []Line) {
	for _, r := range records {
		lines = append(lines, Line{r.Number, r.Time, appendEntry(nil, &r.Entry, r.Subjects)})
	}
	return lines
}

// Blocks round-trip, and their search documents match the queries for them.
func TestBlockRoundTrip(t *testing.T) {
	records := recordsOf(5000)
	blocks := Blocks("n1@ab", 99, 5100, linesOf(records))
	if len(blocks) < 2 {
		t.Fatalf("%d blocks", len(blocks))
	}
	var back []Record
	person := record.Subject("9000000013")
	question := Query{Person: person}
	query := question.BlockSearch(time.UnixMicro(0), time.UnixMicro(1<<52), 10)
	found, reported := 0, 0
	for i, b := range blocks {
		w, err := b.Write("home-1", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		if len(w.Body) > blockBytes {
			t.Errorf("%d bytes", len(w.Body))
		}
		decoded, err := DecodeBlock(w.Body)
		if err != nil || decoded.After != 99 || decoded.Through != 5100 {
			t.Fatalf("%v %+v", err, decoded.After)
		}
		back = append(back, recordsIn(t, decoded.Lines)...)
		responses, err := question.Filter(&decoded)
		if err != nil {
			t.Fatal(err)
		}
		reported += len(responses)
		if !query.Matches(w.Document) {
			if len(responses) > 0 {
				t.Errorf("block %d has answers and is not found", i)
			}
			continue
		}
		match, _ := query.Check(w.Document)
		if b, ok := ParseFound(match.Subject); !ok || b.Key != w.Key || b.Time != blockTime(w).Unix() {
			t.Errorf("%q leads to %v %+v", match.Subject, ok, b)
		}
		found++
		if !leadsTo(t, query, w.Postings) {
			t.Errorf("block %d: no posting leads to it", i)
		}
	}
	if len(back) != len(records) || back[4321].Request != records[4321].Request || back[17].Number != records[17].Number {
		t.Errorf("%d records of %d", len(back), len(records))
	}
	if found == 0 || reported != 52 {
		t.Errorf("%d blocks found, %d accesses told", found, reported)
	}
	again, err := DecodeBlockSearch(query.Args)
	if err != nil || !slices.EqualFunc(again.Any, query.Any, func(a, b []index.Criterion) bool { return fmt.Sprint(a) == fmt.Sprint(b) }) {
		t.Errorf("made elsewhere: %v", err)
	}
}

// leadsTo reports whether a search for the query considers a record with the postings.
func leadsTo(t testing.TB, q *index.Query, postings []record.Posting) bool {
	t.Helper()
	scans, open := q.Plan(true)
	if len(open) > 0 {
		t.Fatal("no posting list serves it")
	}
	for _, s := range scans {
		for _, p := range postings {
			if s.Field == p.Field && bytes.Compare(p.Value, s.Low) >= 0 && (s.High == nil || bytes.Compare(p.Value, s.High) < 0) && s.MayMatch(p.Value) {
				return true
			}
		}
	}
	return false
}

// A search finds a block for each of its patients, with few false positives at any block size.
func TestBlockPostings(t *testing.T) {
	for _, count := range []int{1, 20, manyNames - 1, manyNames, 6000} {
		var records []Record
		for i := range count {
			e := anAccess(i)
			e.User, e.Subjects = fmt.Sprint("user-", i/3), []record.Subject{record.Subject(fmt.Sprintf("9%09d", i*7919))}
			records = append(records, Record{Log: "n1@ab", Number: uint64(i), Entry: e})
		}
		b := Block{Log: "n1@ab", Lines: linesOf(records)}
		w, err := b.Write("home-1", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		if most := 2*max(manyNames, 1<<(4*manyDigits)) + 2; len(w.Postings) > most {
			t.Errorf("%d people take %d postings", count, len(w.Postings))
		}
		command := record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Subject: "home-1", Writes: []record.Write{w}}}
		if _, err := command.AppendBinary(nil); err != nil {
			t.Errorf("%d people: %v", count, err)
		}
		at := time.UnixMicro(b.Lines[0].Time)
		ask := func(q Query) bool {
			query := q.BlockSearch(at.Add(-time.Minute), at.Add(time.Minute), 10)
			led := leadsTo(t, query, w.Postings)
			if led != query.Matches(w.Document) {
				t.Fatalf("%d people, %+v: led there %v, and the document says otherwise", count, q, led)
			}
			return led
		}
		wrong := 0
		for i := range count {
			if e := records[i].Entry; !ask(Query{Person: e.Subjects[0]}) || !ask(Query{User: e.User}) {
				t.Fatalf("%d people: number %d does not find it", count, i)
			}
			if i < 100 && ask(Query{Person: record.Subject(fmt.Sprintf("8%09d", i))}) {
				wrong++
			}
		}
		if wrong > 1 {
			t.Errorf("%d people: %d others are led there", count, wrong)
		}
	}
}

func FuzzDecodeBlock(f *testing.F) {
	for _, b := range Blocks("n1@ab", 1, 50, linesOf(recordsOf(20))) {
		body, err := b.encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		b, err := DecodeBlock(body)
		if err == nil {
			_, err = (&Query{}).Filter(&b)
		}
		if err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
}

func exported(t testing.TB, n int) ([]byte, *Log) {
	t.Helper()
	l := openLog(t, Options{FS: newMemoryFS(), Dir: "audit", Name: "n1@ab", Secret: testSecret(), Random: rand.Reader, Now: time.Now})
	var out bytes.Buffer
	x := NewExportWriter(&out)
	for _, r := range recordsOf(n) {
		if err := x.Write(&r); err != nil {
			t.Fatal(err)
		}
	}
	if err := x.Close(l, "2026-11-20T12:00:00Z"); err != nil {
		t.Fatal(err)
	}
	return out.Bytes(), l
}

func TestAnExportIsVerified(t *testing.T) {
	text, l := exported(t, 30)
	lines := bytes.SplitAfter(text[:len(text)-1], []byte("\n"))
	for _, line := range lines {
		if !json.Valid(line) {
			t.Fatalf("no JSON: %s", line)
		}
	}
	check := func(text []byte) []Finding {
		report, err := VerifyExport(bytes.NewReader(text), l.Key())
		if err != nil {
			t.Fatal(err)
		}
		return report.Findings
	}
	if found := check(text); len(found) > 0 {
		t.Fatalf("untouched: %v", found)
	}
	property.Check(t, func(r *rapid.T) {
		i := rapid.IntRange(0, len(lines)-2).Draw(r, "line")
		changed := slices.Clone(lines)
		switch rapid.SampledFrom([]string{"remove", "change", "swap", "duplicate", "truncate"}).Draw(r, "how") {
		case "remove":
			changed = slices.Delete(changed, i, i+1)
		case "change":
			changed[i] = bytes.Replace(changed[i], []byte("A83008"), []byte("A83009"), 1)
		case "swap":
			changed[i], changed[i+1] = changed[i+1], changed[i]
		case "duplicate":
			changed = slices.Insert(changed, i, changed[i])
		case "truncate":
			changed = changed[:i]
		}
		if len(check(bytes.Join(changed, nil))) == 0 {
			r.Fatal("not found")
		}
	})
	if found := check(bytes.Replace(text, []byte("2026-11-20T12:00:00Z"), []byte("2026-11-20T12:00:01Z"), 1)); len(found) == 0 {
		t.Error("another time of the signature is not found")
	}
	other, _ := exported(t, 30)
	if found := check(other); len(found) == 0 || !strings.Contains(found[0].What, "another key") {
		t.Errorf("another node's: %v", found)
	}
}

// Queries find a block by the time of its newest entry, so no other entry may be far from that time.
func TestBlocksEndWhereTheClockJumps(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct {
		name  string
		times []time.Duration
		want  []int // entries in each block
	}{
		{"requests that overlap", []time.Duration{time.Minute, 0, time.Second}, []int{3}},
		{"a backlog", []time.Duration{0, day, 2 * day}, []int{2, 1}},
		{"a backlog whose first entry is not the oldest", []time.Duration{time.Minute, 0, 2 * day}, []int{2, 1}},
		{"a clock that is set back", []time.Duration{300 * day, 0, time.Second}, []int{1, 2}},
		{"a clock that is set forward and back", []time.Duration{0, time.Hour, time.Second}, []int{2, 1}},
	} {
		var lines []Line
		for _, at := range test.times {
			lines = append(lines, Line{Time: at.Microseconds()})
		}
		var got []int
		for _, block := range Blocks("n1@ab", 0, 3, lines) {
			got = append(got, len(block.Lines))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: blocks of %v entries, want %v", test.name, got, test.want)
		}
	}
}
