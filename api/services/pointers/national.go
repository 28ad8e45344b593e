package pointers

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
)

// The codes of a content's format.
const (
	unstructured  = "urn:nhs-ic:unstructured"
	structured    = "urn:nhs-ic:structured"
	recordContact = "urn:nhs-ic:record-contact"
)

// nationalFormats lists the content types that the national service accepts, with the formats that suit each.
var nationalFormats = map[string][]string{
	"application/pdf":       {unstructured},
	"text/html":             {structured, recordContact},
	"application/fhir+json": {structured},
	"application/json+fhir": {structured},
	"application/json":      {structured},
}

// otherDisplays holds the displays that the national service accepts beside those in knownTypes.
var otherDisplays = map[string]string{"736366004": "Advance care plan"}

var authorCode = regexp.MustCompile(`^[A-Za-z0-9]{1,12}$`)

// nationalCheck collects the faults of a valid pointer under the national rules.
type nationalCheck struct{ faults validate.Faults }

// nationalFaults returns the faults for which the national service would reject the pointer.
func (d Draft) nationalFaults() validate.Faults {
	var c nationalCheck
	for i, content := range d.document.Get("content").List() {
		c.content(content, fmt.Sprintf("content[%d].", i))
	}
	c.setting(d.document.Get("context"))
	c.author(d.document.Get("author").At(0).Get("identifier"))
	c.typeDisplay(knownType(d.kind), d.document.Get("type").Get("coding").At(0).Get("display").Str())
	return c.faults
}

func (c *nationalCheck) add(rule validate.Rule, path, reason string) {
	c.faults.Add(validate.Fault{Rule: rule, Path: path, Reason: reason})
}

func (c *nationalCheck) content(content *fhir.Value, at string) {
	isStability := func(e *fhir.Value) bool { return e.Get("url").Str() == stabilityURL }
	if !slices.ContainsFunc(content.Get("extension").List(), isStability) {
		c.add(validate.PointerStability, at+"extension", "must have the content stability extension")
	}
	suitable := nationalFormats[content.Get("attachment").Get("contentType").Str()]
	if suitable == nil {
		c.add(validate.PointerContentType, at+"attachment.contentType",
			"must be application/pdf, text/html, application/fhir+json, application/json+fhir or application/json")
	}
	switch format := content.Get("format"); {
	case format == nil:
		c.add(validate.PointerFormat, at+"format", "is missing")
	case suitable != nil && !slices.Contains(suitable, format.Get("code").Str()):
		c.add(validate.PointerFormat, at+"format.code", "must be "+strings.Join(suitable, " or ")+" for this content type")
	}
}

func (c *nationalCheck) setting(context *fhir.Value) {
	codings := context.Get("practiceSetting").Get("coding").List()
	switch {
	case context == nil:
		c.add(validate.PointerSetting, "context", "is missing")
	case len(codings) != 1 || codings[0].Get("system").Str() != snomed || codings[0].Get("code").Str() == "":
		c.add(validate.PointerSetting, "context.practiceSetting", "must have exactly one coding, with a SNOMED CT code")
	}
}

func (c *nationalCheck) author(identifier *fhir.Value) {
	switch {
	case identifier.Get("system").Str() != odsSystem:
		c.add(validate.PointerAuthor, "author[0].identifier.system", "must be "+odsSystem)
	case !authorCode.MatchString(identifier.Get("value").Str()):
		c.add(validate.PointerAuthor, "author[0].identifier.value", "must have 1 to 12 letters and digits")
	}
}

// typeDisplay checks the display of a national type. The record artifacts of referrals are not among them.
func (c *nationalCheck) typeDisplay(t PointerType, display string) {
	if t.Code == "" || t.Category == recordArtifact {
		return
	}
	if display == "" || display != t.Display && display != otherDisplays[t.Code] {
		c.add(validate.PointerTypeDisplay, "type.coding[0].display", "must be '"+t.Display+"'")
	}
}

// rejectNational returns the error for the faults of enforced rules, with one issue for each.
func rejectNational(faults validate.Faults) error {
	issues := make([]*fhir.Issue, len(faults))
	for i, f := range faults {
		issues[i] = newIssue(400, "value", CodeInvalidResource, f.String()+" (rule "+f.Rule.String()+")", f.Path)
	}
	issues[0] = faults.Attach(issues[0])
	return &RequestError{Issues: issues}
}
