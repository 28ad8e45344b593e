package summaries

import (
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// lineage is a summary's place among the patient's summaries, which can arrive in any order.
//
// A summary becomes the current one unless it is late. It is late if it is older than the current one and does not name
// that one in relatesTo, or if a summary with a later timestamp has already named it. The timestamp of the current
// summary counts as no later than its arrival, so a sender with a fast clock cannot block its successors.
type lineage struct {
	// id is the Bundle's identifier in upper case, by which clients retrieve the summary.
	id string
	// composition is the Composition's identifier in upper case, which many systems use in relatesTo.
	composition string
	// replaces is the identifier from relatesTo in upper case, if any.
	replaces string
	// made is the Bundle's timestamp in Unix microseconds.
	made int64
}

// lineageOf reads a summary in the form that arrange gives it.
func lineageOf(body []byte) lineage {
	document := gjson.GetBytes(body, "entry.0.resource")
	l := lineage{
		id:          strings.ToUpper(gjson.GetBytes(body, "identifier.value").Str),
		composition: strings.ToUpper(document.Get("identifier.value").Str),
		replaces:    strings.ToUpper(document.Get("relatesTo.0.targetIdentifier.value").Str),
	}
	if timestamp, ok := calendar.Parse(fhir.StringField(body, "timestamp")); ok {
		l.made = timestamp.Start.UnixMicro()
	}
	return l
}

// lineage returns the place of the summary that f describes, or the zero value if there is none. f must come from r.
func (f Latest) lineage(r record.Reader) (lineage, error) {
	if f.Current == "" {
		return lineage{}, nil
	}
	summary, err := f.summary(r, f.number)
	return lineageOf(summary.Body).arrivedAt(f.at), err
}

// arrivedAt returns l as it counts once it is current. arrival is in Unix microseconds.
func (l lineage) arrivedAt(arrival int64) lineage {
	l.made = min(l.made, arrival)
	return l
}

// displaces reports whether l takes the place of the current summary, which is zero if there is none.
func (l lineage) displaces(current lineage) bool {
	return current.id == "" || l.made >= current.made || l.names(current)
}

// names reports whether l names another summary as its predecessor.
func (l lineage) names(other lineage) bool {
	return l.replaces != "" && (l.replaces == other.id || l.replaces == other.composition)
}

// isReplaced reports whether a summary with a later timestamp has already named u as its predecessor.
func (u Upload) isReplaced(tx *txn.Tx) (bool, error) {
	for _, id := range [...]string{u.id, u.composition} {
		at, known, err := replacedAt(tx, u.number, id)
		if err != nil || known && u.made < at {
			return err == nil, err
		}
	}
	return false, nil
}

// markPredecessor records that u replaces the summary that it names, which may not have arrived yet.
func (u Upload) markPredecessor(tx *txn.Tx) error {
	if u.replaces == "" {
		return nil
	}
	at, known, err := replacedAt(tx, u.number, u.replaces)
	if err == nil && (!known || u.made > at) {
		tx.Put(record.Write{Key: replacedKey(u.number, u.replaces), Body: strconv.AppendInt(nil, u.made, 10)})
	}
	return err
}

// maxClockLead is how fast a sender's clock can plausibly be. A wrong time zone stays within it.
const maxClockLead = 24 * time.Hour

// replacedAt returns the timestamp of a summary's latest replacement, in Unix microseconds. An implausible timestamp
// counts as the replacement's arrival, or a wrong year together with a wrong reference would hide a new summary.
func replacedAt(r record.Reader, n fhir.Number, id string) (at int64, known bool, err error) {
	mark, known, err := r.Get(replacedKey(n, id))
	at, _ = strconv.ParseInt(string(mark.Body), 10, 64) // 0 without a marker
	if at > mark.Time+maxClockLead.Microseconds() {
		at = mark.Time
	}
	return at, known, err
}

func replacedKey(n fhir.Number, id string) record.Key { return eventKey(n, id+"/replaced") }
