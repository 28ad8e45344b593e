package results

import (
	"crypto/sha256"
	"encoding/base64"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A correction may come in a new document, which FHIR requires to have a new Bundle.identifier. It then replaces the
// result with its report number, the Composition.identifier, provided that its sender has exactly one such result for the
// patient. A laboratory that numbers its reports by sample has several, and must lose none.

// unnumbered is the report number of a document without a complete Composition.identifier.
const unnumbered = "-"

// reportNumber returns a hash of a document's Composition.identifier.
func reportNumber(bundle *fhir.Value) string {
	sum, complete := hashIdentifier(fhir.NewArray(resourcesOf(bundle, "Composition")...).At(0))
	if !complete {
		return unnumbered
	}
	return base64.RawStdEncoding.EncodeToString(sum[:16])
}

// hashIdentifier hashes the identifier of a resource, and reports whether it has both a system and a value.
func hashIdentifier(resource *fhir.Value) (sum [sha256.Size]byte, complete bool) {
	system, value := resource.Get("identifier").Get("system").Str(), resource.Get("identifier").Get("value").Str()
	return sha256.Sum256(append(record.AppendBytes(nil, system), value...)), system != "" && value != ""
}

// isCorrection reports whether the document corrects or withdraws a report that it names by number.
func (d document) isCorrection() bool {
	switch firstReport(d.bundle).Get("status").Str() {
	case "amended", "corrected", "entered-in-error":
		return reportNumber(d.bundle) != unnumbered
	}
	return false
}

// sameNumber returns the results under an NHS number that have the document's report number, and are its sender's or
// legacy ones.
func (u *upload) sameNumber(r record.Reader, n fhir.Number) (found []result, err error) {
	wanted := reportNumber(u.bundle)
	mayBeOwn := func(res result) (bool, error) { return res.Sender == u.sender || res.isLegacy(), nil }
	err = eachVisible(r, n, mayBeOwn, func(res result) error {
		number, err := u.numberOf(r, res)
		if number == wanted {
			found = append(found, res)
		}
		return err
	})
	return found, err
}

// numberOf returns the report number of a result. It reads a document at most once for an upload.
func (u *upload) numberOf(r record.Reader, res result) (string, error) {
	if res.ReportNumber != "" {
		return res.ReportNumber, nil
	}
	key := res.documentKey()
	if u.reportNumbers[key] == "" {
		bundle, err := res.parsedDocument(r, nil)
		if err != nil {
			return "", err
		}
		u.reportNumbers[key] = reportNumber(bundle)
	}
	return u.reportNumbers[key], nil
}

// corrected returns the result that the document replaces by its report number, or a result with version 0.
//
// Guard: every new result updates the counter, and the result that is found becomes a precondition.
func (u *upload) corrected(tx *txn.Tx) (result, error) {
	if u.ambiguous || !u.isCorrection() {
		return result{}, nil
	}
	tx.Version(results.Key(tx.Subject(), ""))
	all, err := u.sameNumber(tx.Untracked(), fhir.Number(tx.Subject()))
	if err != nil {
		return result{}, err
	}
	var ids []string
	for _, res := range all {
		own, err := u.owns(res)
		if err != nil {
			return result{}, err
		}
		if own {
			ids = append(ids, res.ID)
		}
	}
	switch {
	case len(ids) == 1:
		res, _, err := results.Get(tx, results.Key(tx.Subject(), ids[0]))
		return res, err
	case tx.Subject() != record.Subject(u.patient): // the result that place found is no longer the only one
		return result{}, alias.ErrContended
	}
	return result{}, nil
}
