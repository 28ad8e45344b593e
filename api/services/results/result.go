package results

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

const (
	// embargo is how long a result is hidden from the patient, so that a clinician can tell them first.
	embargo = 7 * 24 * time.Hour
	// maxReportBytes and maxCodingBytes bound the parts of a document that its result record repeats.
	maxReportBytes, maxCodingBytes = 4 << 10, 4 << 10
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
	// Sender is the result of sender.Of for the laboratory. It is empty in a legacy result.
	Sender string `json:"sender,omitempty"`
	// Changed is when the content last changed, and Last is when the newest version was stored.
	Changed time.Time `json:"first"`
	Last    time.Time `json:"last"`
	Status  string    `json:"status"`
	// ReportNumber is the result of reportNumber, which saves an upload from reading the document. It is empty if a
	// release before 0.8 wrote the result.
	ReportNumber string `json:"reportNumber,omitempty"`
	// Codes holds the distinct values of codesOf that fit in maxCodingBytes. AllCodes is set if none is left out.
	Codes    []string `json:"codes,omitempty"`
	AllCodes bool     `json:"allCodes,omitempty"`
	// Report is the result of reportOf, unless that is larger than maxReportBytes.
	Report json.RawMessage `json:"report,omitempty"`
	// AllReports is set if Codes and Report cover every report of the document. Releases before 0.10 describe the first.
	AllReports bool `json:"allReports,omitempty"`
	// HasFlags is set if Report also has the worst flags and the coded conclusions, which releases before 0.11 omit.
	HasFlags bool `json:"hasFlags,omitempty"`
	// Withheld means that the version is kept out of the patient's record; see withheld.go. If set, Filed is then the
	// last version that was not.
	Withheld bool    `json:"withheld,omitempty"`
	Filed    *result `json:"filed,omitempty"`

	// logIndex orders the results that were stored at the same time.
	logIndex uint64
}

var results = txn.Table[result]{ID: record.Results}

// aliasKind is the kind of the aliases of results' IDs.
const aliasKind = "Bundle"

// describe sets the fields that come from a new version of the document.
func (res *result) describe(d document) {
	report := reportOf(d.bundle)
	res.Requester, res.Codes, res.AllCodes = d.requester, nil, true
	res.Status = cmp.Or(firstReport(d.bundle).Get("status").Str(), "unknown")
	res.ReportNumber, res.AllReports, res.HasFlags = reportNumber(d.bundle), true, true
	size := 0
	for code := range codesOf(d.bundle) {
		if slices.Contains(res.Codes, code) {
			continue
		}
		if size += len(code); size > maxCodingBytes {
			res.AllCodes = false
			break
		}
		res.Codes = append(res.Codes, code)
	}
	if res.Report = report.JSON(); len(res.Report) > maxReportBytes {
		res.Report = nil
	}
}

// isLegacy reports whether a release of format 3 wrote the result. Such a result does not name its sender, its Codes and
// Report omit the Observations, and Changed is the time of its first version.
func (res result) isLegacy() bool { return res.Sender == "" }

// contentChanged returns the start of the embargo. Every version of a legacy result counts as a change.
func (res result) contentChanged() time.Time {
	if res.isLegacy() {
		return res.Last
	}
	return res.Changed
}

// parties returns the systems of the laboratory and of the requester.
func (res result) parties() people.Parties {
	organisation, application := sender.Parts(res.Sender)
	return people.Parties{Systems: [2]string{organisation, res.Requester}, Application: application}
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
	return reportRule.Show(visibility.Read, hidden.WithParties(res.parties()), bytes.Clone(rec.Body))
}

// parsedDocument is like document, but parses the copy.
func (res result) parsedDocument(r record.Reader, hidden *people.Redaction) (*fhir.Value, error) {
	body, err := res.document(r, hidden)
	if err != nil {
		return nil, err
	}
	return rest.Decode(body)
}

// report returns the result of reportOf. For a restricted patient it starts from the redacted document, because the
// conclusion may repeat an address that only the document has.
func (res result) report(r record.Reader, hidden *people.Redaction) (*fhir.Value, error) {
	if res.Report != nil && res.HasFlags && hidden == nil {
		return rest.Decode(res.Report)
	}
	bundle, err := res.parsedDocument(r, hidden)
	return reportOf(bundle), err
}

// isVisibleTo reports whether a caller, who is not another patient, may see the result.
func (res result) isVisibleTo(caller access.Caller, now time.Time) bool {
	switch caller.Mode {
	case access.HealthcareWorker:
		return true
	case access.Patient:
		return now.Sub(res.contentChanged()) >= embargo &&
			slices.Contains([]string{"final", "amended", "corrected", "appended"}, res.Status)
	}
	return strings.EqualFold(caller.Organisation, res.Requester)
}

// hasCode reports whether the search parameter code matches the result. It reads the document only if Codes cannot tell.
func (res result) hasCode(r record.Reader, token string) (bool, error) {
	if found := matchesCode(slices.Values(res.Codes), token); found || res.AllCodes && res.AllReports {
		return found, nil
	}
	bundle, err := res.parsedDocument(r, nil)
	return err == nil && matchesCode(codesOf(bundle), token), err
}

// position orders results by the time at which they were last stored.
func (res result) position() string {
	return fmt.Sprintf("%014x%016x_%s", res.Last.UnixMicro(), res.logIndex, res.ID)
}

// firstID is the lower bound of the results' IDs. The counters, the links and the fingerprints sort before it.
const firstID = "0"

// eachVisible visits the results under one NHS number that a caller may see.
func eachVisible(r record.Reader, n fhir.Number, visible visibleFunc, visit func(result) error) error {
	for rec, err := range r.ScanFrom(record.Subject(n), results.ID, firstID) {
		if err != nil {
			return err
		}
		res, err := results.Value(rec)
		if err != nil {
			return err
		}
		res, shown, err := visible(res)
		res.logIndex = rec.Index
		if err == nil && shown {
			err = visit(res)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
