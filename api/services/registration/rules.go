package registration

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
)

// The limits for one patient. A completed application gets its transfer even beyond maxTasks.
const maxTasks, maxApplicationsPerDay = 200, 5

// party is a set of the ways in which a caller can be involved in a Task.
type party uint8

const (
	patient party = 1 << iota
	owner
	requester
)

// partyOf returns how a caller is involved. A patient's token must already have been checked against the Task's patient.
func (t task) partyOf(caller access.Caller) party {
	if caller.Mode == access.Patient {
		return patient
	}
	return partyAmong(rest.OrganisationOf(caller), t.organisation("owner"), t.organisation("requester"))
}

// partyAmong returns how an organisation is involved. A practice is on both sides of a transfer from its predecessor.
func partyAmong(organisation, owning, requesting string) (p party) {
	if organisation != "" && organisation == owning {
		p |= owner
	}
	if organisation != "" && organisation == requesting {
		p |= requester
	}
	return p
}

// setters lists which parties may give each kind of Task each status.
var setters = map[string]map[string]party{
	application: {completed: owner, rejected: owner, cancelled: patient},
	transfer:    {inProgress: owner, completed: requester, failed: owner | requester},
}

// statusChange is a valid PUT.
type statusChange struct {
	status string
	reason *fhir.Value
	// version is the one that If-Match names.
	version uint64
}

func parseStatusChange(body []byte) (statusChange, error) {
	sent, err := rest.Parse(body, "Task")
	if err != nil {
		return statusChange{}, err
	}
	change := statusChange{status: sent.Get("status").Str(), reason: sent.Get("statusReason")}
	return change, rest.CheckContent(fhir.Object("resourceType", "Task", "intent", "order",
		"status", sent.Get("status"), "statusReason", change.reason))
}

// check returns the error, if any, for a party that applies the change to a Task.
func (c statusChange) check(t task, by party) error {
	switch {
	case setters[t.kind()][c.status]&by == 0:
		return rest.Forbidden("The caller may not give this Task the status " + c.status)
	case (c.status == rejected || c.status == failed) && strings.TrimSpace(c.reason.Get("text").Str()) == "":
		return rest.Invalid("Task.statusReason.text is required for the status " + c.status)
	case c.version != t.version:
		return rest.Stale()
	case !t.isOpen() || t.status() == c.status:
		return rest.Error(409, "conflict", "A Task that is "+t.status()+" cannot become "+c.status)
	}
	return nil
}

// parseApplication validates a POST, and removes the elements that only the server sets.
func (c Config) parseApplication(body []byte, now time.Time) (t task, n fhir.Number, err error) {
	if t.resource, err = rest.Parse(body, "Task"); err != nil {
		return t, "", err
	}
	n, badPatient := rest.ParseNumber(rest.Token(t.resource.Get("for").Get("identifier")), "Task.for.identifier")
	_, badOwner := rest.ParseOrganisation(rest.Token(t.resource.Get("owner").Get("identifier")), "Task.owner.identifier")
	switch addresses := t.addressInputs(); {
	case t.status() != requested:
		err = rest.Invalid("Task.status must be " + requested)
	case t.resource.Get("intent").Str() != "order":
		err = rest.Invalid("Task.intent must be order")
	case t.kind() != application:
		err = rest.Invalid("Task.code must be " + application + " in the system " + codeSystem)
	case badPatient != nil || badOwner != nil:
		err = cmp.Or(badPatient, badOwner)
	case len(addresses) > 1:
		err = rest.Invalid("Task.input must have at most one address")
	case len(addresses) == 1:
		err = c.checkAddress(addresses[0], now)
	}
	if err == nil {
		err = rest.CheckContent(t.resource)
	}
	for _, name := range []string{"requester", "statusReason", "businessStatus", "output"} {
		t.resource.Delete(name)
	}
	return t, n, err
}

// proxyURL is the extension that names the proxy who made an application. Only the server sets it.
const proxyURL = "urn:vertebra:proxy"

// attribute makes a new application say no more than its author may. A patient or a proxy cannot set a priority, a
// deadline or a label, refer to an organisation's records, or sign a note with another name.
func (t task) attribute(author access.Caller) {
	if author.Mode == access.Patient {
		t.resource.Properties = slices.DeleteFunc(t.resource.Properties, func(p fhir.Property) bool {
			return !patientMayDecide(strings.TrimPrefix(p.Name, "_"))
		})
		for _, note := range t.resource.Get("note").List() {
			note.Properties = slices.DeleteFunc(note.Properties, func(p fhir.Property) bool {
				return strings.HasPrefix(strings.TrimPrefix(p.Name, "_"), "author")
			})
		}
	}
	extensions := slices.DeleteFunc(t.resource.Get("extension").List(), func(e *fhir.Value) bool {
		return strings.EqualFold(e.Get("url").Str(), proxyURL)
	})
	if author.Proxy != "" {
		proxy := rest.Reference(people.NumberSystem, author.Proxy).Get("identifier")
		extensions = append(extensions, fhir.Object("url", proxyURL, "valueIdentifier", proxy))
	}
	if len(extensions) == 0 {
		t.resource.Delete("extension")
	} else {
		t.resource.Set("extension", fhir.NewArray(extensions...))
	}
}

func patientMayDecide(element string) bool {
	switch element {
	case "resourceType", "language", "text", "contained", "extension", "identifier", "status", "intent", "code",
		"description", "for", "owner", "reasonCode", "note", "input":
		return true
	}
	return false
}

// checkAddress validates and normalises the address in an input.
func (c Config) checkAddress(input *fhir.Value, now time.Time) error {
	address, err := c.CheckAddress(input.Get("valueAddress"), now)
	if issue, ok := errors.AsType[*fhir.Issue](err); ok {
		return rest.Invalid("Task.input.valueAddress is invalid: " + issue.Diagnostics)
	}
	if err == nil {
		input.Set("valueAddress", address)
	}
	return err
}

func (t task) addressInputs() (inputs []*fhir.Value) {
	for _, input := range t.resource.Get("input").List() {
		if input.Get("type").Get("text").Str() == "address" {
			inputs = append(inputs, input)
		}
	}
	return inputs
}

// address returns the patient's new home address, or nil.
func (t task) address() *fhir.Value {
	return fhir.NewArray(t.addressInputs()...).At(0).Get("valueAddress")
}

// checkLimits rejects another application by a patient who has made too many.
func (all taskSet) checkLimits(now time.Time) error {
	recent := 0
	for _, t := range all {
		if t.kind() == application && now.Sub(t.created) < day {
			recent++
		}
	}
	switch {
	case len(all) >= maxTasks:
		return rest.TooMany(maxTasks, "Tasks for a patient")
	case recent >= maxApplicationsPerDay:
		return rest.TooMany(maxApplicationsPerDay, "applications for a patient in 24 hours")
	}
	return nil
}
