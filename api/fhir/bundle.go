package fhir

import (
	"strconv"
	"time"
)

// timestampLayout formats a FHIR instant with whole seconds and a numeric offset, even for UTC.
const timestampLayout = "2006-01-02T15:04:05-07:00"

// AppendTimestamp appends t as 2019-12-25T12:00:00+00:00.
func AppendTimestamp(dst []byte, t time.Time) []byte {
	return t.UTC().AppendFormat(dst, timestampLayout)
}

// Entry is one entry of a Bundle.
type Entry struct {
	FullURL string
	// Score is search.score, between 0 and 1. If it is 0, the search field is omitted.
	Score float64
	// Resource is JSON, and is written verbatim.
	Resource []byte
}

// Searchset is a Bundle of search results. Its JSON omits the entry field if there are none.
type Searchset struct {
	Timestamp time.Time
	// VersionID is meta.versionId. If it is 0, meta is omitted.
	VersionID uint64
	Entries   []Entry
}

// JSON returns the Bundle.
func (s Searchset) JSON() []byte {
	size := 160
	for i := range s.Entries {
		size += len(s.Entries[i].Resource) + len(s.Entries[i].FullURL) + 64
	}
	b := make([]byte, 0, size)
	b = append(b, `{"resourceType":"Bundle","type":"searchset"`...)
	if s.VersionID > 0 {
		b = append(b, `,"meta":{"versionId":"`...)
		b = append(strconv.AppendUint(b, s.VersionID, 10), '"', '}')
	}
	b = append(AppendTimestamp(append(b, `,"timestamp":"`...), s.Timestamp), `","total":`...)
	b = strconv.AppendInt(b, int64(len(s.Entries)), 10)
	if len(s.Entries) > 0 {
		b = append(b, `,"entry":`...)
		for i := range s.Entries {
			b = append(b, "[,"[min(i, 1)])
			e := &s.Entries[i]
			b = appendText(append(b, '{'), "fullUrl", e.FullURL)
			if e.Score > 0 {
				b = append(appendName(b, "search"), `{"score":`...)
				b = append(appendScore(b, e.Score), '}')
			}
			b = append(appendName(b, "resource"), e.Resource...)
			b = append(b, '}')
		}
		b = append(b, ']')
	}
	return append(b, '}')
}

// appendScore appends a score with at most four decimals and no trailing zeros. A score below 1 is never rounded to 0,
// or to 1, which means an exact match.
func appendScore(b []byte, score float64) []byte {
	const unit = 10000
	n := int64(score*unit + 0.5)
	if score < 1 {
		n = min(max(n, 1), unit-1)
	}
	return strconv.AppendFloat(b, float64(n)/unit, 'f', -1, 64)
}
