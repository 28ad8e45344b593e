package pointers

import (
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// labelsBackfill is the stored name of the backfill that labels the pointers of releases before 0.5.
const labelsBackfill = "pointer-labels"

func labelBackfill() service.Backfill {
	return service.Backfill{Name: labelsBackfill, Table: record.Pointers, Update: reindex}
}

// labelled returns a posting for each of a pointer's identifiers, or one if it has none. The labels are the type, the
// category, the custodian's ODS code and the identifier's value.
func (a attributes) labelled(key record.Key, body []byte) (postings []record.Posting) {
	var values []record.Label
	for _, id := range identifiersOf(body) {
		if value := id.Get("value").Str; value != "" {
			values = append(values, record.LabelOf(value))
		}
	}
	if values == nil {
		values = labelsOf("")
	}
	slices.Sort(values)
	kind, category, ods := record.LabelOf(a.kind), record.LabelOf(a.category), record.LabelOf(odsOf(a.organisation))
	for _, value := range slices.Compact(values) {
		postings = append(postings, record.Labelled(key, kind, category, ods, value))
	}
	return postings
}

// identifiersOf returns a pointer's identifiers and its masterIdentifier, which may not exist.
func identifiersOf(body []byte) []gjson.Result {
	return append(gjson.GetBytes(body, "identifier").Array(), gjson.GetBytes(body, "masterIdentifier"))
}

// odsOf removes the extension from an organisation.
func odsOf(organisation string) string {
	ods, _, _ := strings.Cut(organisation, ".")
	return ods
}

func labelsOf(values ...string) []record.Label {
	labels := make([]record.Label, len(values))
	for i, value := range values {
		labels[i] = record.LabelOf(value)
	}
	return labels
}

// wanted holds the labels that the pointers in a result can have. An empty list allows any.
type wanted struct{ types, categories, custodians, identifiers []record.Label }

// selection returns the selection of the wanted pointers, or nil if that would be all of them.
func (w wanted) selection() *record.Selection {
	if len(w.types)+len(w.categories)+len(w.custodians)+len(w.identifiers) == 0 {
		return nil
	}
	labels := [][]record.Label{w.types, w.categories, w.custodians, w.identifiers}
	return &record.Selection{Table: record.Pointers, Backfill: labelsBackfill, Labels: labels}
}

// scan yields at least the wanted pointers under one NHS number.
func (w wanted) scan(r record.Reader, under record.Subject) iter.Seq2[record.Record, error] {
	if s := w.selection(); s != nil {
		return s.Scan(r, under)
	}
	return r.Scan(under, record.Pointers)
}

// wanted returns the labels of the pointers that the requester may see.
func (q Requester) wanted(a Audience) (w wanted) {
	if len(q.Types) < len(knownTypes) {
		w.types = labelsOf(q.Types...)
	}
	if a == Producer {
		w.custodians = labelsOf(odsOf(q.Organisation()))
	}
	return w
}

// wanted returns the labels of the pointers that can match.
func (s Search) wanted() wanted {
	w := s.requester.wanted(s.audience)
	if s.types != nil {
		w.types = labelsOf(s.types...)
	}
	if s.custodian != "" && s.audience != Producer {
		w.custodians = labelsOf(s.custodian)
	}
	if s.categories != "" {
		for category := range strings.SplitSeq(s.categories, ",") {
			w.categories = append(w.categories, record.LabelOf(strings.TrimSpace(category)))
		}
	}
	return w
}
