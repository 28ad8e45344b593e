package access

import "strings"

// Sandbox fixtures. See docs/guides/sandbox.md.
const (
	sandboxUser         = "555254239107"
	sandboxRoleID       = "555254240100"
	sandboxPatient      = "9000000009"
	sandboxOrganisation = "A83008"
	sandboxApplication  = "sandbox"
)

// SandboxDomains returns the sandbox's pseudonym domains.
func SandboxDomains() []string { return []string{"dars-0001", "dars-0002"} }

// LoadScope allows a caller to create or replace records directly, bypassing the business rules for clients. The load
// command needs it.
const LoadScope = "vertebra:load"

// AuditScope allows a caller to query the audit log.
const AuditScope = "vertebra:audit"

// healthcareWorker returns the sandbox's default caller. It has LoadScope, so that loading a sandbox needs no setup.
func healthcareWorker() Caller {
	return Caller{Mode: HealthcareWorker, Application: sandboxApplication, User: sandboxUser,
		RoleIDs: []string{sandboxRoleID}, Roles: []string{"R8000"}, Organisation: sandboxOrganisation,
		Scopes: []string{LoadScope, "record:search"}}
}

func application(name string, scopes ...string) Caller {
	return Caller{Mode: Application, Application: name, Organisation: sandboxOrganisation, Scopes: scopes}
}

func hospitalApplication(name, scope string) Caller {
	caller := application(name, scope)
	caller.Organisation = "RR8"
	return caller
}

// Personas lists the names that PersonaCaller accepts, for display. Upper-case parts are placeholders.
func Personas() []string {
	return []string{
		"healthcare-worker", "user:clinician", "user:prescriber", "user:dispenser", "user:ndop", "user:backoffice", "user:dispenser:ORGANISATION",
		"patient-access", "patient-access:NHS-NUMBER", "application-restricted", "app", "privileged-application-restricted",
		"app:dispensing", "app:auditor", "app:mns", "app:mns2", "app:publisher", "app:deid", "app:reid", "la:ORGANISATION", "nems:ORGANISATION",
		"app:imms", "app:imms-flu", "app:registrar", "app:recall", "app:bulk", "app:bulk-dars", "app:bars:ORGANISATION",
		"app:implants", "app:lab", "app:mailbox:ID",
		"app:proxies", "proxy:PROXY:PATIENT",
	}
}

// PersonaCaller returns the caller for a sandbox persona, or false if the name is unknown. Some personas take an
// argument after a colon. See docs/guides/sandbox.md.
//
// A persona holds only scopes that an operator can grant to a caller of its kind.
func PersonaCaller(persona string) (Caller, bool) {
	if caller, ok := plainPersona(persona); ok {
		return caller, true
	}
	kind, argument, _ := strings.Cut(persona, ":")
	if argument == "" {
		return Caller{}, false
	}
	switch kind {
	case "user": // with an explicit organisation
		persona, organisation, _ := strings.Cut(argument, ":")
		caller, ok := plainPersona("user:" + persona)
		caller.Organisation = organisation
		return caller, ok && organisation != ""
	case "patient-access":
		return patient(argument), true
	case "proxy":
		proxy, number, _ := strings.Cut(argument, ":")
		caller := patient(number)
		caller.Proxy = proxy
		return caller, proxy != "" && number != ""
	case "app":
		if id, ok := MailboxOfScope(argument); ok {
			return application("sandbox-mailbox:" + id).WithScopes([]string{argument}), true
		}
		organisation, refers := strings.CutPrefix(argument, "bars:")
		caller := application("sandbox-bars", ApplicationScope("booking-and-referral"))
		caller.Organisation = organisation
		return caller, refers && organisation != ""
	case "la":
		caller := application("sandbox-local-authority", "cpis:local-authority")
		caller.Organisation = argument
		return caller, true
	case "nems":
		caller := application("sandbox-nems:"+argument, "patient/Subscription.read", "patient/Subscription.write")
		caller.Organisation = argument
		return caller, true
	}
	return Caller{}, false
}

func plainPersona(persona string) (Caller, bool) {
	switch persona {
	case "healthcare-worker", "user:clinician":
		return healthcareWorker(), true
	case "user:prescriber":
		return worker("R8000", scopeAAL3+"fhir-prescribing"), true
	case "user:dispenser":
		return worker("R8003", scopeAAL3+"fhir-dispensing"), true
	case "user:ndop":
		return worker("R8010"), true
	case "user:backoffice":
		caller := worker(BackOfficeRole, "recall:read", "identity:merge", "identity:unmerge", "identity:restrict",
			"identity:invalidate", "identity:new-identity", "identity:not-duplicate", "identity:unlink", "identity:review",
			"identity:link")
		caller.Organisation = "X26"
		return caller, true
	case "app:recall":
		return application("sandbox-recall", "recall:read"), true
	case "app:proxies":
		return application("sandbox-proxies", "proxies:grant"), true
	case "app:implants":
		return hospitalApplication("sandbox-implants", "implants:record"), true
	case "app:lab":
		return hospitalApplication("sandbox-lab", "pathology:report"), true
	case "app:registrar":
		return application("sandbox-registrar", "deaths:register"), true
	case "application-restricted", "app":
		return application("sandbox-application"), true
	case "privileged-application-restricted":
		caller := application("sandbox-privileged-application")
		caller.Mode, caller.Privileged = PrivilegedApplication, true
		return caller, true
	case "patient-access":
		return patient(sandboxPatient), true
	case "app:dispensing":
		return application("sandbox-dispensing", ApplicationScope("fhir-dispensing")), true
	case "app:auditor":
		return application("sandbox-auditor", AuditScope), true
	case "app:mns":
		return application("sandbox-mns", "mns:subscribe"), true
	case "app:mns2":
		return application("sandbox-mns-2", "mns:subscribe"), true
	case "app:publisher":
		return application("sandbox-publisher", "events:create:pds-*", "events:create:gpreg-*", "events:create:nhs-number-change-*"), true
	case "app:imms":
		return application("sandbox-imms", "imms:*.CRUDS"), true
	case "app:imms-flu":
		return application("sandbox-imms-flu", "imms:FLU.CRUDS"), true
	case "app:bulk":
		return application("sandbox-bulk", "bulk:export", "bulk:group", "bulk:call"), true
	case "app:bulk-dars":
		return application("sandbox-bulk-dars", "bulk:export:dars-0001", "bulk:group"), true
	case "app:deid":
		return application("sandbox-deid", "deid:pseudonymise:dars-0001", "deid:pseudonymise:dars-0002"), true
	case "app:reid":
		return application("sandbox-reid", "deid:reidentify:dars-0001", "deid:reidentify:dars-0002"), true
	}
	return Caller{}, false
}

func worker(role string, scopes ...string) Caller {
	caller := healthcareWorker()
	caller.Roles = []string{role}
	caller.Scopes = append(caller.Scopes, scopes...)
	return caller
}

func patient(number string) Caller {
	return Caller{Mode: Patient, Application: "sandbox-patient-access", Patient: number, IdentityProofing: "P9.Cp.Cd"}
}
