package results

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/storage/record"
)

const (
	// unnumbered is the report number of a document without a complete Composition.identifier.
	unnumbered = "-"
	// maxMatches limits the results with one report number that a document is compared with. A number that more of them
	// have identifies none.
	maxMatches = 32
	// maxEarlierVersions limits the versions of a correction that are searched for its original.
	maxEarlierVersions = 8
)

// match is a result that has the identifier or the report number of an upload.
type match struct {
	result
	// linked is set if a link leads from the upload's identifier to the result.
	linked bool
	// sender is the result's Sender, or what the audit log says about a legacy result.
	sender string
	// The rest comes from the result's documents, and is set only if the verdict can depend on it. originals holds the
	// fingerprints of the final reports that a correction has replaced or outdated.
	tests     []string
	issued    time.Time
	originals []string
}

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

// fingerprint returns a hash of a document's content, which is the same if it is sent again with a new identifier.
func fingerprint(bundle *fhir.Value) string {
	sum := sha256.Sum256(bundle.Get("entry").JSON())
	return string(sum[:16])
}

// links returns the keys of the shared link and of a sender's own link under an NHS number. It reports false if the
// document has no complete identifier.
func (d document) links(n record.Subject, sender string) (shared, own record.Key, identified bool) {
	sum, identified := hashIdentifier(d.bundle)
	shared = results.Key(n, fmt.Sprintf("#%x", sum))
	own = results.Key(n, fmt.Sprintf("#/%x", sha256.Sum256(append(sum[:], sender...))))
	return shared, own, identified
}

// originalKey returns the key of the record with the fingerprint of the final report that a correction has outdated.
func (res result) originalKey() record.Key {
	return results.Key(record.Subject(res.Number), "#="+res.ID)
}

// linkedResult returns the result under an NHS number that the document's identifier leads to for a sender, or a result
// with version 0. It may be another sender's.
func (d document) linkedResult(r record.Reader, n record.Subject, sender string) (result, error) {
	shared, own, identified := d.links(n, sender)
	if !identified {
		return result{}, nil
	}
	for _, key := range [...]record.Key{own, shared} {
		link, found, err := r.Get(key)
		if err != nil {
			return result{}, err
		}
		if found {
			res, _, err := results.Get(r, results.Key(n, string(link.Body)))
			return res, err
		}
	}
	return result{}, nil
}

// matchesUnder returns the matches under one NHS number. r reads the records on which a transaction depends, and
// untracked the others.
func (u *upload) matchesUnder(r, untracked record.Reader, n record.Subject) (all []*match, err error) {
	corrects := isCorrection(statusOf(u.bundle))
	senders := []string{u.lineage.Own}
	if corrects {
		senders = append(senders, u.lineage.Inherited...)
	}
	for _, sender := range senders {
		res, err := u.linkedResult(r, n, sender)
		if err != nil {
			return nil, err
		}
		m := &match{result: res, linked: true}
		if res.Sender == u.lineage.Own {
			return []*match{m}, nil
		}
		if res.Version != 0 && !slices.ContainsFunc(all, func(m *match) bool { return m.ID == res.ID }) {
			all = append(all, m)
		}
	}
	numbered, err := u.sameNumber(r, untracked, n, append(senders, u.lineage.Successor))
	if err != nil {
		return nil, err
	}
	all = append(all, numbered...)
	for _, m := range all {
		if corrects || isCorrection(m.Status) {
			if err := m.readEvidence(r, untracked, !corrects); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// sameNumber returns the results under an NHS number that have the document's report number, and are legacy ones or
// come from one of the senders.
//
// Guard: every new result updates the counter, and the results that are found are read again as preconditions.
func (u *upload) sameNumber(r, untracked record.Reader, n record.Subject, senders []string) (found []*match, _ error) {
	wanted := reportNumber(u.bundle)
	if wanted == unnumbered {
		return nil, nil
	}
	counter, _, err := r.Get(results.Key(n, ""))
	if err != nil {
		return nil, err
	}
	if counter.Version == u.searchedInVain[n] { // this includes a number without results
		return nil, nil
	}
	for rec, err := range untracked.ScanFrom(n, results.ID, firstID) {
		if err != nil {
			return nil, err
		}
		number, err := u.numberOf(untracked, rec)
		if err != nil {
			return nil, err
		}
		if number != wanted {
			continue
		}
		res, _, err := results.Get(r, results.Key(n, gjson.GetBytes(rec.Body, "id").Str))
		if err != nil {
			return nil, err
		}
		if res.isLegacy() || slices.Contains(senders, res.Sender) {
			found = append(found, &match{result: res})
		}
		if len(found) > maxMatches {
			break
		}
	}
	if found == nil {
		u.searchedInVain[n] = counter.Version
	}
	return found, nil
}

// numberOf returns the report number in a result's record, without decoding the rest. If an earlier release left it
// out, it reads the document, at most once for an upload. It returns "" if the verdict cannot depend on that.
func (u *upload) numberOf(r record.Reader, rec record.Record) (string, error) {
	if number := gjson.GetBytes(rec.Body, "reportNumber").Str; number != "" {
		return number, nil
	}
	if !isCorrection(statusOf(u.bundle)) && !isCorrection(gjson.GetBytes(rec.Body, "status").Str) {
		return "", nil
	}
	res, err := results.Value(rec)
	if err != nil {
		return "", err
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

// readEvidence sets the fields that come from the result's documents, which never change.
func (m *match) readEvidence(r, untracked record.Reader, withOriginals bool) error {
	bundle, err := m.parsedDocument(untracked, nil)
	if err != nil {
		return err
	}
	m.tests = testCodes(bundle)
	m.issued, _ = validate.ParseInstant(firstReport(bundle).Get("issued").Str())
	if !withOriginals {
		return nil
	}
	outdated, found, err := r.Get(m.originalKey())
	if err != nil {
		return err
	}
	if found {
		m.originals = append(m.originals, string(outdated.Body))
	}
	earlier := m.result
	for earlier.Version = 1; earlier.Version < m.Version; earlier.Version++ {
		_, exists, err := untracked.Get(earlier.documentKey()) // versions jump after a restore
		if err != nil {
			return err
		}
		if !exists || earlier.Version > maxEarlierVersions {
			m.originals = append(m.originals, "unknown")
			break
		}
		bundle, err := earlier.parsedDocument(untracked, nil)
		if err != nil {
			return err
		}
		if status := statusOf(bundle); !isCorrection(status) && !isProvisional(status) {
			m.originals = append(m.originals, fingerprint(bundle))
		}
	}
	return nil
}

// testCodes returns the codings of a document's Observations in sorted order, and the text of a code that has none. The
// report's own code is left out, because most reports have the same general one.
func testCodes(bundle *fhir.Value) (codes []string) {
	for _, observation := range observationsOf(bundle) {
		code := observation.Get("code")
		for _, coding := range code.Get("coding").List() {
			codes = append(codes, coding.Get("system").Str()+"|"+cmp.Or(coding.Get("code").Str(), coding.Get("display").Str()))
		}
		if text := code.Get("text").Str(); text != "" && code.Get("coding").At(0) == nil {
			codes = append(codes, text)
		}
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}
