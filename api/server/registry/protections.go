package registry

import (
	"slices"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// RecordTypes declares the registry's tables. Their protections reapply, after a restore, the revocations made since the
// restore point.
func (s Systems) RecordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Applications, Description: "applications",
		Retention: service.KeptAsConfiguration(),
		Reapply:   revoking(service.NarrowAccess(narrowApplication)), Reapplied: "keys and rights taken away",
	}, {
		Table: record.Issuers, Description: "identity providers",
		Retention: service.KeptAsConfiguration(),
		Reapply:   service.NarrowAccess(narrowIssuer), Reapplied: "trust taken away",
	}, {
		Table: record.Organisations, Description: "organisations",
		Retention: service.KeptAsConfiguration(),
		Reapply:   revoking(s.narrowOrganisation), Reapplied: "systems taken away",
	}, {
		Table: record.ValidationOverrides, Description: "validation overrides",
		Retention: service.KeptAsConfiguration(),
		Reapply:   service.NarrowAccess(narrowOverride), Reapplied: "rules enforced again",
	}}
}

func narrowApplication(a, later access.Client) (access.Client, bool) {
	a.Keys, a.Scopes, a.Attributes = service.Intersect(a.Keys, later.Keys), service.Intersect(a.Scopes, later.Scopes), service.Intersect(a.Attributes, later.Attributes)
	a.Mailboxes = service.Intersect(a.Mailboxes, later.Mailboxes)
	a.Privileged, a.CertificateBound = a.Privileged && later.Privileged, a.CertificateBound || later.CertificateBound
	if a.KeysURL != later.KeysURL {
		a.KeysURL = ""
	}
	return a, a.Organisation == later.Organisation // otherwise it would act for its former organisation
}

// narrowIssuer keeps the keys and audiences that both versions have. It removes the provider if either list becomes
// empty, because an empty list enables a default that trusts others.
func narrowIssuer(was, later access.Issuer) (access.Issuer, bool) {
	i := was
	i.Keys, i.Audiences = service.Intersect(was.Keys, later.Keys), service.Intersect(was.Audiences, later.Audiences)
	keys := len(i.Keys) > 0 || len(was.Keys)+len(later.Keys) == 0 && was.KeysURL == later.KeysURL
	audiences := len(i.Audiences) > 0 || len(was.Audiences)+len(later.Audiences) == 0
	return i, keys && audiences && was.Provider == later.Provider
}

func (s Systems) narrowOrganisation(tx *txn.Tx, later record.Record) error {
	was, _, err := organisationTable.Get(tx, later.Key)
	if err != nil {
		return err
	}
	var stay []string
	err = service.NarrowAccess(func(o, later access.Organisation) (access.Organisation, bool) {
		o.ASIDs = service.Intersect(o.ASIDs, later.ASIDs)
		stay = o.ASIDs
		return o, true
	})(tx, later)
	if err != nil || tx.Pending().IsZero() {
		return err
	}
	return s.release(tx, was.ODS, slices.DeleteFunc(was.ASIDs, func(asid string) bool { return slices.Contains(stay, asid) }))
}
