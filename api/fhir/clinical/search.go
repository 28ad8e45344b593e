package clinical

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// These invisible characters carry the roles of markup through a search, which ignores them as it does an inline tag.
const struckStart, struckEnd, raised, lowered = "\u206a", "\u206b", "\u206c", "\u206d"

var spellMarks = strings.NewReplacer(struckEnd+struckStart, "", struckStart, " [struck out: ", struckEnd, "] ",
	raised, "^", lowered, " ")

// Passages returns up to limit texts of a resource that hold one of the words. Struck-out text is labelled as such,
// because a search finds it too, and a superscript stays apart from its number.
func Passages(words fhir.Content, resource []byte, limit int) []string {
	passages := words.Passages(resource, limit, markRoles)
	for i, passage := range passages {
		passages[i] = strings.Join(strings.Fields(spellMarks.Replace(passage)), " ")
	}
	return passages
}

// markRoles adds the invisible characters to markup.
func markRoles(xhtml string) string {
	var marked strings.Builder
	readNarrative(xhtml, func(raw string, role tokenRole) {
		switch text, isCDATA := strings.CutPrefix(raw, "<![CDATA["); {
		case role == struckText && isCDATA:
			raw = "<![CDATA[" + struckStart + strings.TrimSuffix(text, "]]>") + struckEnd + "]]>"
		case role == struckText:
			raw = struckStart + raw + struckEnd
		case role == superscriptStart:
			raw += raised
		case role == digitAfterSuperscript:
			raw = lowered + raw
		}
		marked.WriteString(raw)
	})
	return marked.String()
}

// maxCautions limits the result of Cautions.
const maxCautions = 10

// Cautions returns what the passages of a record cannot show: that the record, or a part that has one of the words, is
// provisional, has ended or was withdrawn.
func Cautions(words fhir.Content, record *fhir.Value) (cautions []string) {
	hasWord := func(part *fhir.Value) bool { return words.Passages(part.JSON(), 1, nil) != nil }
	add := func(caution string) {
		if caution != "" && len(cautions) < maxCautions && !slices.Contains(cautions, caution) {
			cautions = append(cautions, caution)
		}
	}
	add(cautionOf(record))
	var parts []*fhir.Value
	for _, entry := range record.Get("entry").List() {
		parts = append(append(parts, entry.Get("resource")), entry.Get("resource").Get("contained").List()...)
	}
	for _, part := range parts {
		caution, kind := cautionOf(part), part.Get("resourceType").Str()
		switch {
		case caution == "":
		case kind == "Composition" || kind == "DiagnosticReport":
			add("report: " + caution)
		case kind != "RequestGroup" && hasWord(part):
			name := Describe(part.Get("code"), part.Get("medicationCodeableConcept"), part.Get("type"))
			add(fhir.Truncate(name) + ": " + caution)
		}
	}
	for _, section := range ReadGPSummary(record).Sections {
		if section.Kinds.Has(DiscontinuedSection) && hasWord(fhir.Object("div", section.div)) {
			add("found among the discontinued medicines")
		}
	}
	return cautions
}

// cautionOf returns the words for the statuses that qualify a resource, or "".
func cautionOf(resource *fhir.Value) string {
	marks := orderWarnings(resource)
	for _, name := range []string{"status", "docStatus", "clinicalStatus", "verificationStatus"} {
		switch status := resource.Get(name).Str() + firstCode(resource.Get(name)); status {
		case "entered-in-error", "cancelled", "revoked", "stopped", "not-done", "on-hold", "refuted", "resolved", "inactive",
			"remission", "registered", "partial", "preliminary", "provisional", "differential", "unconfirmed", "noshow":
			marks = append(marks, strings.ReplaceAll(status, "-", " "))
		case "completed":
			if resource.Get("resourceType").Str() == "DeviceUseStatement" {
				marks = append(marks, "removed")
			}
		}
	}
	return strings.ToLower(strings.Join(marks, ", "))
}
