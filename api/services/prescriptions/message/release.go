package message

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/prescriptions"
)

// Parameters is a release request that has been parsed but not validated.
type Parameters struct{ root *fhir.Value }

// ReadRelease parses a release far enough to tell whether it names a prescription, which authorisation depends on.
func ReadRelease(body []byte) (Parameters, error) {
	root, err := parse(body)
	if err != nil {
		return Parameters{}, err
	}
	if kind(root) != "Parameters" {
		return Parameters{}, wrongType("Parameters")
	}
	return Parameters{root}, nil
}

// Named reports whether a prescription is named.
func (p Parameters) Named() bool { return p.parameter("group-identifier") != nil }

// CheckUnattended rejects a request to $release-unattended that a user sends, or that names one.
func (p Parameters) CheckUnattended(caller access.Caller) error {
	if caller.Mode == access.HealthcareWorker {
		return forbidden("An unattended release can only be accessed using the application-restricted access mode.")
	}
	if p.parameter("agent") != nil {
		return badValue("Parameter agent must not be present in an unattended release.")
	}
	return nil
}

func (p Parameters) parameter(name string) *fhir.Value {
	for _, v := range p.root.Get("parameter").List() {
		if v.Get("name").Str() == name {
			return v
		}
	}
	return nil
}

// ParseRelease parses and validates a release. The caller sets its Response. The parameter agent is required only of a
// user, because an application releases prescriptions unattended.
func ParseRelease(p Parameters, user bool) (prescriptions.Release, error) {
	release, err := readRelease(p, user)
	return release, checkContent(&Bundle{root: p.root}, err, nil)
}

// readRelease extracts a release from its parameters, and checks the fields that it reads.
func readRelease(p Parameters, user bool) (r prescriptions.Release, err error) {
	owner, agent := p.parameter("owner").Get("resource"), p.parameter("agent").Get("resource")
	switch {
	case owner == nil:
		return r, badValue("Required parameter owner is missing.")
	case kind(owner) != "Organization":
		return r, badValue("Parameter owner must have a resource of type Organization.")
	case agent == nil && !user:
	case agent == nil:
		return r, badValue("Required parameter agent is missing.")
	case kind(agent) != "PractitionerRole":
		return r, badValue("Parameter agent must have a resource of type PractitionerRole.")
	case at(agent, "practitioner", "identifier") == nil:
		return r, requiredField(`Parameters.parameter("agent").resource.practitioner.identifier`)
	case len(agent.Get("telecom").List()) == 0:
		return r, requiredField(`Parameters.parameter("agent").resource.telecom`)
	}
	switch {
	case p.parameter("status") == nil:
		return r, badValue("Required parameter status is missing.")
	case text(p.parameter("status"), "valueCode") != "accepted":
		return r, badValue("Parameters.parameter(\"status\") must be one of: 'accepted'.")
	}
	r.By = (&Bundle{}).actor(agent)
	if r.By.Organisation, r.By.OrganisationName = odsCode(owner), owner.Get("name").Str(); r.By.Organisation == "" {
		return r, requiredField(`Parameters.parameter("owner").resource.identifier`)
	}
	if err := checkActor(r.By); err != nil {
		return r, err
	}
	r.Owner = owner.AppendJSON(nil)
	if agent != nil {
		r.Agent = agent.AppendJSON(nil)
	}
	if id := p.root.Get("id").Str(); fhir.IsUUID(id) {
		r.Message = messageIDOf(id)
	}
	if p.Named() {
		r.ID, err = shortForm("Parameters", `parameter("group-identifier").valueIdentifier`, p.parameter("group-identifier").Get("valueIdentifier"))
	}
	return r, err
}
