package audit

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
	"vertebra/storage/record"
)

// Under intermittent disk failures, the cached entries must equal those in the files, so that a block rebuilt after a
// crash is identical.
func TestCacheMatchesFile(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		fs := newMemoryFS()
		o := testOptions(fs)
		o.SegmentBytes = 4 << 10
		var hours atomic.Int64
		o.Now = func() time.Time { return time.Unix(0, 0).Add(time.Duration(hours.Add(1)) * time.Hour) } // every retry is due
		l := openLog(t, o)
		start, _ := l.End()
		shipped := start
		var got []Record
		read := func() {
			lines, through, err := l.Read(shipped)
			if err != nil {
				r.Fatal(err)
			}
			got, shipped = append(got, recordsIn(t, lines)...), through
		}
		next := 0
		for range rapid.IntRange(1, 30).Draw(r, "steps") {
			switch rapid.SampledFrom([]string{"append", "append", "read", "fail", "mark"}).Draw(r, "step") {
			case "append":
				var entries []Entry
				for range rapid.IntRange(1, 5).Draw(r, "entries") {
					next++
					e := anAccess(next)
					e.Reason = strings.Repeat("ß", rapid.SampledFrom([]int{0, 3, maxText}).Draw(r, "reason"))
					e.Status = rapid.SampledFrom([]int{0, 200, 4040}).Draw(r, "status")
					e.Subjects = make([]record.Subject, rapid.SampledFrom([]int{0, 1, 2, maxSubjects + 1}).Draw(r, "people"))
					for i := range e.Subjects {
						e.Subjects[i] = record.Subject(fmt.Sprintf("90000%05d", next+i))
					}
					entries = append(entries, e)
				}
				_ = l.Append(entries...) // either outcome is valid
			case "read":
				read()
			case "fail":
				writes := 0
				fs.setFault(func(op string, n int) (int, error) {
					if writes++; writes == 1 && op == "write" {
						return n / 2, errDisk
					}
					return n, nil
				})
			case "mark":
				_ = l.MarkShipping(Round{Through: shipped})
			}
		}
		// Start a segment, whose header records the valid length of the failed one.
		fs.setFault(nil)
		if err := l.Append(anAccess(0)); err != nil {
			r.Fatal(err)
		}
		read()
		again := openLog(t, testOptions(fs.clone(false)))
		again.reader, again.recent.after = reader{}, 1<<60 // from the files
		want := ""
		for after := start; ; {
			lines, through, err := again.Read(after)
			if err != nil {
				r.Fatal(err)
			}
			if through == after {
				break
			}
			for _, one := range recordsIn(t, lines) {
				want += fmt.Sprintf("%+v\n", one)
			}
			after = through
		}
		have := ""
		for _, one := range got {
			have += fmt.Sprintf("%+v\n", one)
		}
		if have != want {
			r.Fatalf("remembered:\n%s\nin the files:\n%s", have, want)
		}
		_, _ = l.Close(), again.Close()
	})
}

// After the cache overflows, Read falls back to the file without duplicates.
func TestCacheOverflow(t *testing.T) {
	l := openLog(t, testOptions(newMemoryFS()))
	start, _ := l.End()
	const all = recentBytes / 50
	entries := make([]Entry, all)
	for i := range entries {
		entries[i] = anAccess(i)
	}
	if err := l.Append(entries...); err != nil {
		t.Fatal(err)
	}
	if kept := len(l.recent.data); kept == 0 || kept > recentBytes+maxFrame {
		t.Errorf("%d bytes are remembered", kept)
	}
	count := 0
	for after := start; ; {
		lines, through, err := l.Read(after)
		if err != nil {
			t.Fatal(err)
		}
		if through == after {
			break
		}
		for _, r := range recordsIn(t, lines) {
			if want := anAccess(count).Request; r.Request != want {
				t.Fatalf("%s in place of %s", r.Request, want)
			}
			count++
		}
		after = through
	}
	if count != all {
		t.Errorf("%d of %d", count, all)
	}
}
