package preferences

import (
	"context"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// policy is the access policy. A patient records their own preference, or a user with RoleCode does so for them.
var policy = access.Policy{
	{Operation: "FindConsent", Worker: access.Open, Patient: access.OwnRecord, APIs: apis},
	{Operation: "ReadConsent", Worker: access.Open, Patient: access.OwnRecord, APIs: apis},
	{Operation: "ReadConsentHistory", Worker: access.Open, Patient: access.OwnRecord, APIs: apis},
	{Operation: "ReadConsentVersion", Worker: access.Open, Patient: access.OwnRecord, APIs: apis},
	{Operation: "CreateConsent", Worker: access.Open, Patient: access.OwnRecord, APIs: apis},
	{Operation: "UpdateConsent", Worker: access.Open, Patient: access.OwnRecord, APIs: apis},
}

// apis lists the API names whose scopes cover the service.
var apis = []string{"national-data-opt-out"}

// RoleCode is the role that a user needs. Clinicians have no access, because an opt-out does not affect care.
const RoleCode = "R8010"

// Allow returns an error if the caller may not use the operation.
func Allow(operation string, caller access.Caller) error {
	qualified := slices.Contains(caller.Roles, RoleCode)
	if caller.Mode == access.Patient {
		qualified = caller.IdentityVerified()
	}
	if qualified && policy.Rule(operation).Allows(caller) {
		return nil
	}
	return errorCodes.Forbidden("Only a user with the role " + RoleCode + " may use the national data opt-out")
}

// checkOwn rejects a patient who does not have the NHS number n.
func checkOwn(ctx context.Context, c service.Call, n fhir.Number) error {
	if c.Caller().Mode != access.Patient {
		return nil
	}
	patient, err := people.Resolve(ctx, c.Store().View, c.Caller(), n, nil)
	if err == nil && patient.OtherPatient {
		err = errorCodes.Forbidden("Patients may use only their own opt-out")
	}
	return err
}

// checkOwnID is like checkOwn, for the subject of a Consent's ID. It accepts an unknown ID.
func checkOwnID(ctx context.Context, c service.Call, r record.Reader, id record.Subject) error {
	if c.Caller().Mode != access.Patient {
		return nil
	}
	owner, found, err := r.Get(record.Key{Subject: id, Table: record.PreferenceIDs})
	if err != nil || !found {
		return err
	}
	return checkOwn(ctx, c, fhir.Number(owner.Body))
}
