package demographics

import (
	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
)

// Operation identifies an operation for access control.
type Operation uint8

// The operations of the service.
const (
	OpSearch Operation = iota + 1
	OpRetrieve
	OpUpdate
	OpCreate
	OpCreateAtBirth
	OpRelatedPersons
	OpReadCoverage
	OpReplaceCoverage
	OpMatch
)

// name returns the operation's name in the access policy.
func (op Operation) name() string {
	switch op {
	case OpSearch:
		return "SearchPatients"
	case OpRetrieve:
		return "ReadPatient"
	case OpUpdate:
		return "PatchPatient"
	case OpCreate:
		return "CreatePatient"
	case OpCreateAtBirth:
		return "ProcessBirthDetails"
	case OpRelatedPersons:
		return "ReadRelatedPersons"
	case OpReadCoverage:
		return "ReadCoverage"
	case OpReplaceCoverage:
		return "ReplaceCoverage"
	case OpMatch:
		return "MatchPatient"
	}
	return ""
}

// amendActivity is the RBAC activity that permits changing a patient's demographics.
const amendActivity = "B0825"

// apis lists the names by which token scopes refer to the service.
var apis = []string{"personal-demographics-service", "personal-demographics"}

// table is the access policy.
var table = access.Policy{
	{Operation: "SearchPatients", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "MatchPatient", Worker: access.Open, Application: access.Open, Privileged: access.Open, APIs: apis},
	{Operation: "ReadPatient", Worker: access.Open, Application: access.Open, Privileged: access.Open, Patient: access.OwnRecord, Proxy: true, APIs: apis},
	{Operation: "ReadRelatedPersons", Worker: access.Open, Application: access.Open, Privileged: access.Open, Patient: access.OwnRecord, APIs: apis},
	{Operation: "PatchPatient", Worker: access.Open, Patient: access.OwnRecord, APIs: apis, Activities: []string{amendActivity}},
	{Operation: "CreatePatient", Worker: access.Open, APIs: apis},
	{Operation: "ProcessBirthDetails", Worker: access.Open, APIs: apis},
	{Operation: "ReadCoverage", Patient: access.OwnRecord, APIs: apis},
	{Operation: "ReplaceCoverage", Patient: access.OwnRecord, APIs: apis},
}

// Rules returns the access policy.
func Rules() access.Policy { return table }

// Allow returns an error if the caller may not use the operation at all. [AuthoriseNumber] also checks that a patient accesses
// only their own record.
func Allow(op Operation, caller access.Caller) error {
	line := table.Rule(op.name())
	switch line.Verdict(caller.Mode) {
	case access.Open:
		if !line.Allows(caller) {
			return methodDenied(op, caller.Mode)
		}
		return nil
	case access.OwnRecord:
		if !caller.IdentityVerified() {
			return issuePatientDenied()
		}
		return nil
	}
	mode := caller.Mode
	switch op {
	case OpReadCoverage, OpReplaceCoverage:
		if mode.Known() {
			method := "GET"
			if op == OpReplaceCoverage {
				method = "POST"
			}
			return accessDenied("Cannot "+method+" resource with "+string(mode)+" access token",
				"Your app has insufficient permissions to use this operation. Please contact support.")
		}
	case OpUpdate, OpCreate, OpCreateAtBirth:
		if mode.Known() {
			return methodDenied(op, mode)
		}
	}
	return issuePatientDenied()
}

// AuthoriseNumber parses the NHS number of a request, and checks that the caller may use the operation on it.
func AuthoriseNumber(op Operation, caller access.Caller, number string) (fhir.Number, error) {
	if err := Allow(op, caller); err != nil {
		return "", err
	}
	n, ok := fhir.ParseNumber(number)
	if !ok {
		return "", issues.InvalidResourceID()
	}
	if table.Rule(op.name()).Verdict(caller.Mode) == access.OwnRecord && caller.Patient != number {
		return "", issuePatientDenied()
	}
	return n, nil
}

func accessDenied(display, diagnostics string) *fhir.Issue {
	i := issues.NewIssue(issues.CodeUnauthorised, diagnostics)
	i.Status, i.Coding.Display = 403, display
	return i
}

func issuePatientDenied() *fhir.Issue {
	return accessDenied("Patient cannot perform this action",
		"Your access token has insufficient permissions. See documentation regarding Patient access restrictions "+
			"https://digital.nhs.uk/developer/api-catalogue/personal-demographics-service-fhir")
}

func methodDenied(op Operation, mode access.Mode) *fhir.Issue {
	verb := "create"
	if op == OpUpdate {
		verb = "update"
	}
	i := issues.NewIssue(issues.CodeInvalidMethod, "Your app has insufficient permissions to use this method. Please contact support.")
	i.Coding.Display = "Cannot " + verb + " resource with " + string(mode) + " access token"
	return i
}
