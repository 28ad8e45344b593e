package access

import (
	"errors"
	"strings"
)

// IsProxy reports whether the caller acts for another patient.
func (c Caller) IsProxy() bool { return c.Proxy != "" }

// ActorFunc verifies the ID token that a composite token contains, and returns it with its issuer.
type ActorFunc func(token string) (Identity, Issuer, error)

// withActor completes the caller of an NHS login token. A token with an act claim is composite: its own claims describe
// the patient, and act.sub is the ID token of the proxy who signed in. Such a token yields a proxy or an error,
// whatever the claim contains.
func (i Identity) withActor(patient Caller, verify ActorFunc) (Caller, error) {
	act := i.token.claims.Get("act")
	if act == nil {
		return patient, nil
	}
	proxy, err := actor(act.Get("sub").Str(), verify)
	if err == nil && proxy.Patient == patient.Patient {
		err = invalidSubject("nhs_number", "must not be the patient's")
	}
	if rejected, ok := errors.AsType[*TokenError](err); ok {
		err = invalidRequest(strings.ReplaceAll(rejected.Description, "subject_token", "act.sub"))
	}
	if err != nil {
		return Caller{}, err
	}
	patient.Proxy = proxy.Patient
	if patient.IdentityVerified() { // keep the weaker vector of trust
		patient.IdentityProofing = proxy.IdentityProofing
	}
	return patient, nil
}

// actor returns the user of a proxy's own ID token.
func actor(token string, verify ActorFunc) (Caller, error) {
	identity, issuer, err := verify(token)
	switch claims := identity.token.claims; {
	case err != nil:
		return Caller{}, err
	case issuer.Provider != NHSLogin:
		return Caller{}, invalidSubject("iss", "must be an identity provider for patients")
	case claims.Get("act") != nil:
		return Caller{}, invalidSubject("act", "a proxy cannot act through another proxy")
	case claims.Get("nhs_number") == nil:
		return Caller{}, subjectError(400, "Missing 'nhs_number' claim")
	}
	return identity.patient(Client{})
}
