package api

import (
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// RestoredKind is a kind of record for which a point-in-time restore reports the changes that it undoes.
type RestoredKind struct {
	Table record.Table
	// Description describes the records. Reapplied describes the changes that are reapplied, if any.
	Description, Reapplied string
}

// RestoredKinds returns the kinds of record that clients and operators can see, without internal indexes.
func RestoredKinds() []RestoredKind {
	return []RestoredKind{
		{record.Demographics, "people", "restrictions"},
		{people.MergeListTable, "merges of numbers", ""},
		{record.Preferences, "data preferences", "opt-outs"},
		{record.ProxyRoles, "proxy roles", "revocations"},
		{record.Pointers, "pointers", ""},
		{record.SummaryStates, "summaries and who may see them", ""},
		{record.Prescriptions, "prescriptions", ""},
		{record.SafeguardingPlans, "child protection plans", ""},
		{record.Immunisations, "vaccinations", ""},
		{record.NewbornResults, "newborn screenings", ""},
		{record.CardKeys, "keys of vaccination certificates", "keys withdrawn"},
		{record.Referrals, "referrals and bookings", ""},
		{record.DeathRegistrations, "registrations of deaths", ""},
		{record.RegistrationTasks, "GP registration tasks", ""},
		{record.Implants, "implants", ""},
		{record.ResultDocuments, "laboratory results", ""},
		{record.InvitationPreferences, "invitation preferences", "declined invitations"},
		{record.Subscriptions, "subscriptions", ""},
		{record.Messages, "messages", ""},
		{record.Mailboxes, "mailboxes", "new passwords and keys"},
		{record.Applications, "applications", "keys and rights taken away"},
		{record.PointerPermissions, "permissions for pointers", "rights taken away"},
		{record.Issuers, "identity providers", "trust taken away"},
		{record.Organisations, "organisations", "systems taken away"},
		{record.DirectorySystems, "systems in the directory", "interactions and addresses taken away"},
		{record.RateLimits, "limits and quotas", ""},
		{record.ValidationOverrides, "validation overrides", "rules enforced again"},
	}
}

// Comparisons returns the tables of RestoredKinds, in order, with their protections for a restored cluster of the given
// version.
func Comparisons(version int) (all []cluster.TableComparison) {
	services, protections := declared(), systemsRegister().Protections()
	for _, s := range services {
		protections = mergeMaps(protections, s.Storage.Protections)
	}
	followed := func(protect service.Protection) func(record.Reader, record.Record) (record.Mutation, error) {
		return func(restored record.Reader, later record.Record) (record.Mutation, error) {
			tx := txn.Begin(restored, later.Key.Subject)
			err := protect(tx, later)
			for _, s := range services {
				if err == nil && !tx.Pending().IsZero() && s.Hooks.OnMutation != nil && s.Since <= version {
					err = s.Hooks.OnMutation(tx, time.Now())
				}
			}
			return tx.End(err)
		}
	}
	for _, kind := range RestoredKinds() {
		compared := cluster.TableComparison{Table: kind.Table}
		if protect := protections[kind.Table]; protect != nil {
			compared.Reapply = followed(protect)
		}
		all = append(all, compared)
	}
	return all
}
