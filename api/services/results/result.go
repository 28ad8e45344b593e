package results

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

const (
	// embargo is how long a result is hidden from the patient, so that a clinician can tell them first.
	embargo = 7 * 24 * time.Hour
	// maxReportBytes and maxCodes bound the parts of a document that its result record repeats.
	maxReportBytes, maxCodes = 4 << 10, 64
)

// reportRule is the visibility rule of results. They are not exported, because an application may read only those that
// its organisation requested.
var reportRule = visibility.Rule{
	Type:           "DiagnosticReport",
	Unrestricted:   visibility.Read | visibility.WholeRecord | visibility.RecordSearch,
	Restricted:     visibility.Read | visibility.WholeRecord | visibility.RecordSearch,
	VeryRestricted: visibility.Read | visibility.WholeRecord,
}

// Visibility returns the visibility rule of laboratory results.
func Visibility() []visibility.Rule { return []visibility.Rule{reportRule} }

// result describes the newest version of a document.
type result struct {
	ID        string      `json:"id"`
	Number    fhir.Number `json:"number"`
	Version   uint64      `json:"version"`
	Requester string      `json:"requester"`
	// First and Last are when the first and the newest version were stored.
	First  time.Time `json:"first"`
	Last   time.Time `json:"last"`
	Status string    `json:"status"`
	// Codes holds the report's codings as "system|code".
	Codes []string `json:"codes,omitempty"`
	// Report is the result of reportOf, unless that is larger than maxReportBytes.
	Report json.RawMessage `json:"report,omitempty"`

	// logIndex orders the results that were stored at the same time.
	logIndex uint64
}

var results = txn.Table[result]{ID: record.Results}

// aliasKind is the kind of the aliases of results' IDs.
const aliasKind = "Bundle"

// describe sets the fields that come from a new version of the document.
func (res *result) describe(d document) {
	report := reportOf(d.bundle)
	res.Requester, res.Status, res.Codes = d.requester, report.Get("status").Str(), nil
	codings := report.Get("code").Get("coding").List()
	for _, coding := range codings[:min(len(codings), maxCodes)] {
		res.Codes = append(res.Codes, fhir.Truncate(coding.Get("system").Str()+"|"+coding.Get("code").Str()))
	}
	if res.Report = report.JSON(); len(res.Report) > maxReportBytes {
		res.Report = nil
	}
}

// parts locates the document.
func (res result) parts() service.Parts {
	return service.Parts{Table: record.ResultDocuments, ID: fmt.Sprintf("%s/%d", res.ID, res.Version), Count: 1}
}

func (res result) documentKey() record.Key { return res.parts().Key(record.Subject(res.Number), 0) }

// document returns a copy of the document with a redaction applied.
func (res result) document(r record.Reader, hidden *people.Redaction) ([]byte, error) {
	rec, found, err := r.Get(res.documentKey())
	if err != nil || !found {
		return nil, cmp.Or(err, txn.ErrCorrupt)
	}
	return reportRule.Show(visibility.Read, hidden, bytes.Clone(rec.Body))
}

// isVisibleTo reports whether a caller, who is not another patient, may see the result.
func (res result) isVisibleTo(caller access.Caller, now time.Time) bool {
	switch caller.Mode {
	case access.HealthcareWorker:
		return true
	case access.Patient:
		return now.Sub(res.First) >= embargo &&
			slices.Contains([]string{"final", "amended", "corrected", "appended"}, res.Status)
	}
	return strings.EqualFold(caller.Organisation, res.Requester)
}

// hasCode matches the report's code against "system|code", "system|" or a code in any system.
func (res result) hasCode(token string) bool {
	system, code, hasSystem := params.Token(token)
	return slices.ContainsFunc(res.Codes, func(stored string) bool {
		storedSystem, storedCode, _ := params.Token(stored)
		return (!hasSystem || system == storedSystem) && (code == "" || code == storedCode)
	})
}

// position orders results by the time at which they were last stored.
func (res result) position() string {
	return fmt.Sprintf("%014x%016x_%s", res.Last.UnixMicro(), res.logIndex, res.ID)
}

var positionForm = regexp.MustCompile(`^[0-9a-f]{30}_[0-9a-f-]{36}$`)

// eachVisible visits the results under one NHS number that a caller may see.
func eachVisible(r record.Reader, n fhir.Number, caller access.Caller, now time.Time, visit func(result) error) error {
	const firstID = "0" // the counter and the identifiers sort before all IDs
	for rec, err := range r.ScanFrom(record.Subject(n), results.ID, firstID) {
		if err != nil {
			return err
		}
		res, err := results.Value(rec)
		if res.logIndex = rec.Index; err == nil && res.isVisibleTo(caller, now) {
			err = visit(res)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
