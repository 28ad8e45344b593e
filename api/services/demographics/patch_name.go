package demographics

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/index"
)

func (u *update) checkName(c *change) error {
	if c.before != nil && c.touched("use") {
		return issues.InvalidUpdate("use of an existing name cannot be changed")
	}
	if err := c.missing("use", "family"); err != nil {
		return err
	}
	if err := c.checkCode("use", "usual", "temp", "nickname", "old", "maiden"); err != nil {
		return err
	}
	normaliseName(c.after)
	if c.touched("prefix") {
		normalisePrefixes(c.after.Get("prefix"))
	}
	for _, member := range [...]string{"given", "prefix", "suffix"} {
		if c.touched(member) {
			dropBlankStrings(c.after, member)
		}
	}
	if given := c.after.Get("given"); c.touched("given") && len(given.List()) > maxGivenNames {
		return tooManyValues(given, c.at("given"), maxGivenNames)
	}
	if family := c.after.Get("family"); c.touched("family") && !nameText(family) {
		return invalidField(family, c.at("family"))
	}
	for _, member := range [...]string{"given", "prefix", "suffix"} {
		if !c.touched(member) {
			continue
		}
		if bad := badNameText(c.after, member); bad != nil {
			return invalidField(bad, c.at(member))
		}
	}
	return u.checkPeriod(c, true)
}

// normaliseName normalises the apostrophes, dashes and spaces in a name. It skips text with a backtick, which validation
// must reject.
func normaliseName(name *fhir.Value) {
	for _, member := range [...]string{"family", "given", "prefix", "suffix"} {
		v := name.Get(member)
		for _, text := range append(v.List(), v) {
			if isString(text) && !strings.Contains(text.Text, "`") {
				text.Text = index.NormaliseInput(text.Text)
			}
		}
	}
}

// dropBlankStrings removes blank strings from a list, and removes the list if it becomes empty.
func dropBlankStrings(item *fhir.Value, member string) {
	list := item.Get(member)
	if list == nil {
		return
	}
	kept := list.Items[:0]
	for _, text := range list.Items {
		if !isString(text) || strings.TrimSpace(text.Text) != "" {
			kept = append(kept, text)
		}
	}
	list.Items = kept
	if len(kept) == 0 {
		item.Delete(member)
	}
}

// normalisePrefixes drops a trailing full stop from each title, and normalises the case of common ones.
func normalisePrefixes(list *fhir.Value) {
	for _, prefix := range list.List() {
		title := strings.TrimSuffix(prefix.Text, ".")
		for _, known := range [...]string{"Mr", "Mrs", "Ms", "Dr", "Rev", "Sir", "Lady", "Lord"} {
			if strings.EqualFold(title, known) {
				title = known
			}
		}
		prefix.Text = title
	}
}
