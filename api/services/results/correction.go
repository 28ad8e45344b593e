package results

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
)

// A correction may come in a new document, which FHIR requires to have a new Bundle.identifier. Only its report number,
// the Composition.identifier, then connects it with the original, and the two may arrive in either order. Some
// laboratories number their reports by sample, so the rules in this file also compare the tests. When in doubt they
// keep both documents.

// isCorrection reports whether a report's status says that it corrects or withdraws an earlier one.
func isCorrection(status string) bool {
	return status == "amended" || status == "corrected" || status == "entered-in-error"
}

// isProvisional reports whether a report's status says that a final one will follow.
func isProvisional(status string) bool {
	return status == "registered" || status == "partial" || status == "preliminary"
}

// statusOf returns the status of a document's first DiagnosticReport.
func statusOf(bundle *fhir.Value) string { return firstReport(bundle).Get("status").Str() }

// verdict says what becomes of a document. The zero value stores it as a new result.
type verdict struct {
	// If set, the document belongs to this result. It becomes the next version, unless it was issued earlier.
	*match
	// outdated is set if the document is the late original of the match, which is its correction.
	outdated bool
}

// judge returns the verdict on the document, given the matches under all of the patient's NHS numbers.
func (u *upload) judge(all []*match) verdict {
	var ownLinked, inheritedLinked, own, inherited, successors []*match
	for _, m := range all {
		isOwn, isInherited := m.sender == u.lineage.Own, slices.Contains(u.lineage.Inherited, m.sender)
		switch {
		case m.linked && isOwn:
			ownLinked = append(ownLinked, m)
		case m.linked && isInherited:
			inheritedLinked = append(inheritedLinked, m)
		case m.linked:
		case isOwn:
			own = append(own, m)
		case isInherited:
			inherited = append(inherited, m)
		case m.sender != "" && m.sender == u.lineage.Successor:
			successors = append(successors, m)
		}
	}
	switch {
	case len(ownLinked) > 0:
		return verdict{match: ownLinked[0]}
	case len(own)+len(inherited)+len(successors) > maxMatches:
		return verdict{}
	case !isCorrection(statusOf(u.bundle)):
		correction := u.laterCorrection(slices.Concat(own, successors))
		return verdict{match: correction, outdated: correction != nil}
	}
	// Both laboratories of a merger may have used one identifier or number, so the sender's own results come first, and
	// a predecessor's must not be about other tests.
	tests := testCodes(u.bundle)
	for _, candidates := range [...][]*match{own, inheritedLinked, inherited} {
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(m *match) bool { return !mayShare(tests, m.tests) })
		if len(candidates) > 0 {
			return verdict{match: corrected(tests, candidates)}
		}
	}
	return verdict{}
}

// corrected returns the candidate that a correction of some tests replaces, or nil if it could be any of several.
func corrected(tests []string, candidates []*match) *match {
	if len(candidates) == 1 {
		return candidates[0]
	}
	if len(tests) == 0 { // as in many withdrawals, which are unambiguous if all candidates have a test in common
		tests = slices.DeleteFunc(slices.Clone(candidates[0].tests), func(test string) bool {
			return slices.ContainsFunc(candidates, func(m *match) bool { return !share([]string{test}, m.tests) })
		})
	}
	candidates = slices.DeleteFunc(candidates, func(m *match) bool { return !share(tests, m.tests) })
	if len(candidates) > 1 {
		candidates = slices.DeleteFunc(candidates, func(m *match) bool { return isProvisional(m.Status) })
	}
	if len(candidates) != 1 {
		return nil
	}
	return candidates[0]
}

// laterCorrection returns the only candidate that is a correction of the document and has overtaken it, or nil.
//
// A correction has one final original. If it has met that already, another final document is a different report.
func (u *upload) laterCorrection(candidates []*match) (found *match) {
	issued, dated := validate.ParseInstant(firstReport(u.bundle).Get("issued").Str())
	for _, m := range candidates {
		if !dated || !isCorrection(m.Status) || !issued.Before(m.issued) {
			continue
		}
		tests := testCodes(u.bundle)
		mayBeOriginal := len(m.originals) == 0 || slices.Contains(m.originals, fingerprint(u.bundle))
		isEarlierStage := isProvisional(statusOf(u.bundle)) && share(tests, m.tests)
		if corrects := mayBeOriginal && mayShare(tests, m.tests) || isEarlierStage; !corrects {
			continue
		}
		if found != nil {
			return nil
		}
		found = m
	}
	return found
}

// share reports whether two results of testCodes have a test in common.
func share(a, b []string) bool {
	return slices.ContainsFunc(a, func(test string) bool {
		_, found := slices.BinarySearch(b, test)
		return found
	})
}

// mayShare is like share, but is also true if either names no test.
func mayShare(a, b []string) bool { return len(a) == 0 || len(b) == 0 || share(a, b) }
