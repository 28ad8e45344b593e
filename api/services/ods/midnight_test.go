package ods

import (
	"net/url"
	"testing"
	"time"

	"vertebra/api/fhir/calendar/calendartest"
)

func TestTheWindowOfASyncMovesAtBritishMidnight(t *testing.T) {
	for _, m := range calendartest.Midnights() {
		yesterday, _ := time.Parse(time.DateOnly, m.Yesterday)
		query := url.Values{"LastChangeDate": {yesterday.AddDate(0, 0, -maxSyncDays).Format(time.DateOnly)}}
		_, before := parseSync(query, m.Before)
		_, after := parseSync(query, m.At)
		if before != nil || after == nil {
			t.Errorf("%v: got %v before %v, and then %v", query, before, m.At, after)
		}
	}
}
