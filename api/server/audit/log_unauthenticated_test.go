package audit

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A day of unauthenticated rejections adds a bounded number of entries, with a count of the rest. Every authenticated
// rejection is logged.
func TestUnauthenticatedEntriesAreLimited(t *testing.T) {
	synctest.Test(t, testUnauthenticatedEntriesAreLimited)
}

func testUnauthenticatedEntriesAreLimited(t *testing.T) {
	const flood, burst, known = 5 * dailyRejections, 100, 50
	o := testOptions(newMemoryFS())
	l := openLog(t, o)
	stranger := Entry{Service: "demographics", Operation: "ReadPatient", Status: 401, Code: "ACCESS_DENIED",
		Reason: strings.Repeat("I know where you live. ", 1000), Request: strings.Repeat("x", 10_000)}
	refused := anAccess(1)
	refused.Status = 403
	for i := range flood {
		if i%burst == 0 {
			time.Sleep(24 * time.Hour / flood * burst)
		}
		if i%2 == 1 && l.CountRejection() {
			continue
		}
		batch := []Entry{stranger}
		if i%(flood/known) == 0 {
			batch = append(batch, refused)
		}
		if err := l.Append(batch...); err != nil {
			t.Fatal(err)
		}
	}
	written := l.Counts().Bytes
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	listed, identified, counted := 0, 0, 0
	l = openLog(t, o)
	for _, r := range readAll(t, l) {
		var more int
		switch {
		case r.Mode != "":
			identified++
		case strings.HasPrefix(r.Code, "and "):
			if _, err := fmt.Sscanf(r.Code, "and %d more", &more); err != nil {
				t.Error(r.Code, err)
			}
			counted += more
		default:
			listed++
		}
	}
	if listed > 2*dailyRejections || listed < dailyRejections || listed+counted != flood || identified != known {
		t.Errorf("%d of their refusals are listed and %d counted of %d; %d of %d of callers who are known", listed, counted, flood, identified, known)
	}
	if most := uint64(2 * dailyRejections * 1024); written > most {
		t.Errorf("they had %d bytes written in a day, and may %d", written, most)
	}
}

func TestRejectionsAreCountedOnlyIfNothingIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, testOptions(newMemoryFS()))
		appended := 0
		reject := func(times int) {
			for range times {
				if l.CountRejection() {
					continue
				}
				appended++
				if l.Append(Entry{Status: 429}) != nil {
					t.Fatal("cannot append")
				}
			}
		}
		reject(dailyRejections + 100)
		time.Sleep(10 * time.Second) // one token
		// The first dropped entry is appended too, and starts the count.
		reject(100)
		if appended != dailyRejections+2 {
			t.Errorf("%d entries were appended", appended)
		}
	})
}
