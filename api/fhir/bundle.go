package fhir

import (
	"cmp"
	"strconv"
	"time"
)

// timestampLayout formats a FHIR instant with whole seconds and a numeric offset, even for UTC.
const timestampLayout = "2006-01-02T15:04:05-07:00"

// AppendTimestamp appends t as 2019-12-25T12:00:00+00:00.
func AppendTimestamp(dst []byte, t time.Time) []byte {
	return t.UTC().AppendFormat(dst, timestampLayout)
}

// Entry is one entry of a Bundle. Empty fields are omitted.
type Entry struct {
	FullURL string
	// Mode is search.mode: match, include or outcome.
	Mode string
	// Score is search.score, at most 1.
	Score float64
	// SearchExtensions is search.extension. It requires Mode.
	SearchExtensions *Value
	// Resource is the resource as JSON, which is copied unchanged. If Value is set, it is encoded instead.
	Resource []byte
	Value    *Value
}

// Link is a link of a Bundle, such as "self" or "next".
type Link struct{ Relation, URL string }

// Bundle is a FHIR Bundle. Its fields are encoded in this order, and are omitted if empty, except for Total.
type Bundle struct {
	ID               string
	Meta, Identifier *Value
	// Type defaults to searchset.
	Type string
	// VersionID is meta.versionId, for a bundle without Meta.
	VersionID uint64
	Timestamp time.Time
	Total     int
	Links     []Link
	Entries   []Entry

	// ExactTimestamp keeps the fraction of a second in Timestamp, to the microsecond.
	ExactTimestamp bool
	// OmitTotal leaves out the total.
	OmitTotal bool
	// KeepEmptyEntry encodes a bundle without entries with "entry":[].
	KeepEmptyEntry bool
	// SearchFirst puts the search element of each entry before its resource.
	SearchFirst bool
}

// JSON encodes the bundle.
func (s Bundle) JSON() []byte {
	b := append(make([]byte, 0, s.size()), `{"resourceType":"Bundle"`...)
	b = appendText(b, "id", s.ID)
	b = appendValue(b, "meta", s.Meta)
	b = appendValue(b, "identifier", s.Identifier)
	b = appendText(b, "type", cmp.Or(s.Type, "searchset"))
	if s.VersionID > 0 {
		b = append(b, `,"meta":{"versionId":"`...)
		b = append(strconv.AppendUint(b, s.VersionID, 10), '"', '}')
	}
	if s.ExactTimestamp {
		b = appendText(b, "timestamp", s.Timestamp.UTC().Format("2006-01-02T15:04:05.999999Z"))
	} else if !s.Timestamp.IsZero() {
		b = append(AppendTimestamp(append(b, `,"timestamp":"`...), s.Timestamp), '"')
	}
	if !s.OmitTotal {
		b = strconv.AppendInt(append(b, `,"total":`...), int64(s.Total), 10)
	}
	if len(s.Links) > 0 {
		b = append(b, `,"link":[`...)
		for _, link := range s.Links {
			b = appendText(openItem(b), "relation", link.Relation)
			b = append(appendText(b, "url", link.URL), '}')
		}
		b = append(b, ']')
	}
	if len(s.Entries) > 0 || s.KeepEmptyEntry {
		b = append(b, `,"entry":[`...)
		for i := range s.Entries {
			b = append(s.Entries[i].appendFields(openItem(b), s.SearchFirst), '}')
		}
		b = append(b, ']')
	}
	return append(b, '}')
}

// size estimates the length of the JSON, so that encoding usually allocates once.
func (s *Bundle) size() int {
	size := 160 + len(s.ID) + optionalSize(s.Meta) + optionalSize(s.Identifier)
	for _, link := range s.Links {
		size += len(link.URL) + 40
	}
	for i := range s.Entries {
		e := &s.Entries[i]
		size += len(e.FullURL) + len(e.Resource) + optionalSize(e.Value) + optionalSize(e.SearchExtensions) + 64
	}
	return size
}

func optionalSize(v *Value) int {
	if v == nil {
		return 0
	}
	return v.jsonSize()
}

func (e *Entry) appendFields(b []byte, searchFirst bool) []byte {
	b = appendText(b, "fullUrl", e.FullURL)
	if searchFirst {
		return e.appendResource(e.appendSearch(b))
	}
	return e.appendSearch(e.appendResource(b))
}

func (e *Entry) appendResource(b []byte) []byte {
	if e.Value != nil || len(e.Resource) == 0 {
		return appendValue(b, "resource", e.Value)
	}
	return append(appendName(b, "resource"), e.Resource...)
}

func (e *Entry) appendSearch(b []byte) []byte {
	if e.Mode == "" && e.Score <= 0 {
		return b
	}
	b = appendValue(append(appendName(b, "search"), '{'), "extension", e.SearchExtensions)
	b = appendText(b, "mode", e.Mode)
	if e.Score > 0 {
		b = appendScore(appendName(b, "score"), e.Score)
	}
	return append(b, '}')
}

// openItem starts the next object of an array.
func openItem(b []byte) []byte {
	if b[len(b)-1] != '[' {
		b = append(b, ',')
	}
	return append(b, '{')
}

func appendValue(b []byte, name string, v *Value) []byte {
	if v == nil {
		return b
	}
	return v.AppendJSON(appendName(b, name))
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
