package api

import (
	"cmp"
	"context"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/api/server/delivery"
	"vertebra/api/server/edge"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens"
	"vertebra/api/services/batchtrace"
	"vertebra/api/services/bulk"
	"vertebra/api/services/deaths"
	"vertebra/api/services/deidentify"
	"vertebra/api/services/demographics"
	systems "vertebra/api/services/events"
	events "vertebra/api/services/events/operations"
	"vertebra/api/services/immunisations"
	"vertebra/api/services/implants"
	"vertebra/api/services/invitations"
	"vertebra/api/services/locator"
	"vertebra/api/services/mailboxes"
	messages "vertebra/api/services/mailboxes/operations"
	"vertebra/api/services/newborn"
	"vertebra/api/services/ods"
	"vertebra/api/services/patientrecord"
	"vertebra/api/services/pointers"
	"vertebra/api/services/preferences"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/api/services/prescriptions/operations"
	"vertebra/api/services/proxies"
	"vertebra/api/services/quality"
	"vertebra/api/services/recall"
	"vertebra/api/services/recordsearch"
	"vertebra/api/services/referrals"
	"vertebra/api/services/registration"
	"vertebra/api/services/results"
	"vertebra/api/services/retrieval"
	"vertebra/api/services/safeguarding"
	"vertebra/api/services/sds"
	"vertebra/api/services/submissions"
	"vertebra/api/services/summaries"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// services constructs all services. To add one, mount it in the list below.
func services(e *Edge) edge.Services {
	_, sandbox := e.config.Access.(access.Sandbox)
	patients := e.Mount(demographics.Config{
		Numbers: e.config.Numbers, Sandbox: sandbox,
		MergesSince: cluster.VersionMerges, RestrictionsSince: cluster.VersionRestrictions,
		NormalisedSince: cluster.VersionNormalisedPatients, UnusualSince: cluster.VersionUnusual,
	}.New)
	patients.Unrouted = demographicsUnrouted
	acceptsUnidentified := func() bool { return !backend.HasOlder(e.config.Cluster, cluster.VersionUnidentified) }
	referring := referrals.Config{
		Since: cluster.VersionReferrals, Pointers: pointers.Registrar{}, Post: messages.Post{},
		AcceptsUnidentified: acceptsUnidentified,
	}
	packs := operations.ProductLotBackfill("packs", cluster.VersionBulk)
	prescribing := operations.Config{Signatures: e.config.Signatures, Version: edge.Version(),
		Backfills: []service.Backfill{packs, operations.ProductLotBackfill("numeric-lots", cluster.VersionNumericLots)}}
	policy := VisibilityPolicy()
	recalls := recall.Config{Since: cluster.VersionBulk, Policy: policy, Sources: []recall.Source{
		{Table: record.Immunisations, Type: "Immunization", Doses: immunisations.Administrations},
		{Table: record.Prescriptions, Type: "MedicationDispense", Doses: operations.Administrations, Backfill: packs.Name},
		{Table: record.Implants, Type: "DeviceUseStatement", Doses: implants.Administrations},
	}}
	exports := bulk.Config{
		Since: cluster.VersionBulk,
		Exported: []service.ExportSpec{
			demographics.Exported(), pointers.Exported(), immunisations.ExportSpec(), message.ExportSpec(), referrals.Exported(),
			newborn.ExportSpec(),
			implants.ExportSpec(),
		},
		Policy:   policy,
		OptedOut: preferences.OptedOut,
		Invite:   invitations.Decide,
		Domain: func(ctx context.Context, env *service.Env, name string, at people.ViewFunc) (bulk.Pseudonyms, error) {
			return deidentify.DomainAt(ctx, env, e.config.Domains, name, at)
		},
	}
	all := e.List(
		patients,
		e.Mount(summaries.New),
		e.Mount(pointers.NewProducer),
		e.Mount(pointers.NewConsumer),
		e.Mount(preferences.New),
		e.Mount(safeguarding.New),
		e.Mount(audit.Sources{Archive: e.accesses, Exports: bulk.ExportsOf}.New),
		e.Mount(deidentify.Config{Domains: e.config.Domains, OptedOut: preferences.AllOptedOut}.New),
		e.Mount(events.MessagesConfig{
			Owner:               mailboxes.Owner,
			PublishHooks:        func() []service.PublishHook { return e.services.PublishHooks() },
			OptionalServiceType: func() bool { return e.supportsVersion(cluster.VersionPostcodeSectors) },
		}.New),
		e.Mount(events.SignalsConfig{CorrelationIDOptional: sandbox, AcceptsV1: func() bool { return e.supportsVersion(cluster.VersionFirstSignals) }}.New),
		e.Mount(func(env *service.Env) service.Module {
			e.mailboxes = messages.NewServer(env, messages.Config{
				Wait: e.config.Limits.Wait, StoresPositions: func() bool { return e.supportsVersion(cluster.VersionMessagePlaces) },
				Inbox:    func(mailbox string) (service.Inbox, bool) { return e.services.Inbox(mailbox) },
				Notifier: func(workflow string) string { return e.services.Notifier(workflow) },
			})
			return e.mailboxes.Module()
		}),
		e.Mount(prescribing.New),
		e.Mount(operations.NewForPatients),
		e.Mount(proxies.Config{Since: cluster.VersionOwnRecords}.New),
		e.Mount(immunisations.Config{Since: cluster.VersionImmunisations, AcceptsUnidentified: acceptsUnidentified}.New),
		e.Mount(newborn.Config{
			Since: cluster.VersionOwnRecords, FindSender: e.accesses.Writer,
			KeysByOrganisation: func() bool { return !backend.HasOlder(e.config.Cluster, cluster.VersionIdentity) },
		}.New),
		e.Mount(recalls.New),
		e.Mount(deaths.Config{Since: cluster.VersionMatching, People: deaths.People{
			Index: demographics.Index{}, RecordDeath: demographics.RecordDeath, WithdrawDeath: demographics.WithdrawDeath,
			Activities: []deaths.Activity{
				{Table: record.Immunisations, Began: immunisations.OccurrenceTime},
				{Table: record.Activities, Began: submissions.EncounterStart},
			},
		}}.New),
		e.Mount(batchtrace.Config{Since: cluster.VersionMatching, Index: demographics.Index{}}.New),
		e.Mount(submissions.Config{Since: cluster.VersionBulk, Index: demographics.Index{}, Research: submissions.Research{
			OptedOut: preferences.OptedOut, IsOptOut: preferences.IsOptOut,
			Enabled: func() bool { return !backend.HasOlder(e.config.Cluster, cluster.VersionOwnRecords) },
		}}.New),
		e.Mount(referring.New),
		e.Mount(quality.Config{Since: cluster.VersionQuality, Index: demographics.Index{}}.New),
		e.Mount(exports.New),
		e.Mount(registration.Config{
			Since: cluster.VersionOwnRecords, Mailboxes: mailboxes.Receivers,
			CheckAddress: demographics.CheckHomeAddress, ChangePractice: demographics.ChangePractice,
		}.New),
		e.Mount(implants.Config{Since: cluster.VersionOwnRecords}.New),
		e.Mount(results.Config{Since: cluster.VersionOwnRecords, FindSender: e.accesses.Writer}.NewReporting),
		e.Mount(results.Config{Since: cluster.VersionOwnRecords}.NewReading),
		e.Mount(invitations.Config{Since: cluster.VersionOwnRecords}.New),
		e.Mount(ods.Config{Since: cluster.VersionDirectory}.New),
		e.Mount(sds.Config{
			Since: cluster.VersionDirectory, IsApplication: e.isApplication, Owner: systems.Organisation,
			CheckAddress: e.config.Providers.CheckSandboxAddress,
		}.New),
		e.Mount(retrieval.Config{
			Backfill: pointers.URLBackfill(cluster.VersionDirectory), DocumentSubjects: pointers.DocumentSubjects,
			PointerRule: pointers.ReadRule(), TLS: e.config.Providers.TLS, Dial: e.config.Providers.Dial,
			CheckSandboxAddress: e.config.Providers.CheckSandboxAddress,
		}.New),
	)
	// These services read the records of those above.
	all = append(all, e.Mount(recordsearch.Config{
		Sections: sectionsOf(all), Activities: []service.ExportSpec{newborn.ExportSpec()}, Policy: policy,
	}.New))
	all = append(all, e.List(e.Mount(patientrecord.Config{
		Since: cluster.VersionOwnRecords, Parts: recordPartsOf(all), Policy: policy, TokenPath: tokens.Path,
	}.New))...)
	return append(all, e.Mount(locator.Config{Kinds: kindsOf(all)}.New))
}

// VisibilityPolicy returns the visibility rules of all services. Exports, the record search and recalls do not see a
// resource type that is missing here.
func VisibilityPolicy() visibility.Policy {
	return visibility.NewPolicy(demographics.Visibility(), summaries.Visibility(), pointers.Visibility(), preferences.Visibility(),
		proxies.Visibility(),
		message.Visibility(), immunisations.Visibility(), referrals.Visibility(), submissions.Visibility(), bulk.Visibility(),
		registration.Visibility(), implants.Visibility(), results.Visibility())
}

// demographicsUnrouted mirrors the national API, whose gateway forwards certain paths to the service. An unknown
// route below those is reported as an unsupported service instead of an unsupported path.
func demographicsUnrouted(_ context.Context, _ *edge.Exchange, rest string) error {
	if rest == "/Patient" || strings.HasPrefix(rest, "/Patient/") ||
		strings.HasPrefix(rest, "/Coverage") || strings.HasPrefix(rest, "/_poll/") {
		return edge.ErrUnsupportedMethod
	}
	return &edge.UnsupportedPathError{Path: rest}
}

// kindsOf returns the services' record kinds in numerical order, which is the order of the locator's responses.
func kindsOf(all edge.Services) (kinds []locator.Kind) {
	for _, s := range all {
		for _, held := range s.Hooks.Kinds {
			kinds = append(kinds, locator.Kind{RecordKind: held, AccessRule: s.Access.Policy.Rule(held.Operation)})
		}
	}
	slices.SortFunc(kinds, func(a, b locator.Kind) int { return cmp.Compare(a.Kind, b.Kind) })
	return kinds
}

// sectionsOf returns the sections that the record search covers.
func sectionsOf(all edge.Services) (sections recordsearch.Sections) {
	for _, s := range all {
		for _, section := range s.Hooks.Sections {
			sections = append(sections, recordsearch.Section{Section: section, AccessRule: s.Access.Policy.Rule(section.Operation)})
		}
	}
	return sections
}

// recordPartsOf returns the parts of a patient's whole record.
func recordPartsOf(all edge.Services) (parts []patientrecord.Part) {
	for _, s := range all {
		for _, part := range s.Hooks.RecordParts {
			parts = append(parts, patientrecord.Part{RecordPart: part, AccessRule: s.Access.Policy.Rule(part.Operation)})
		}
	}
	return parts
}

// OperatorCalls returns the admin endpoints of the services and the server.
func (e *Edge) OperatorCalls() (all []service.AdminCall) {
	for _, s := range e.services {
		all = append(all, s.Hooks.Admin...)
	}
	signs, _ := e.config.Audit.(*audit.Log)
	return slices.Concat(all,
		registry.Registry{Cluster: e.cluster, Systems: systemsRegister()}.Operate(),
		tokens.EndSessions(e.cluster),
		e.accesses.Operate(signs),
		edge.LimitAdminCalls(e.Edge),
		edge.ValidationAdminCalls(e.Edge),
		e.Deliverer.Operate(),
	)
}

func systemsRegister() registry.Systems {
	return registry.Systems{Organisation: systems.Organisation, Set: systems.SetSystem}
}

// newOutbox returns an outbox that runs the services' Notify hooks.
func newOutbox(of edge.Services) *Outbox {
	var all []delivery.NotifyFunc
	for _, s := range of {
		if s.Hooks.Notify != nil {
			all = append(all, s.Hooks.Notify)
		}
	}
	return delivery.NewOutbox(messages.Post{}, all...)
}

// delivering connects event delivery to the mailbox service.
type delivering struct {
	// Deliverer sends events to URLs, and large ones to mailboxes.
	Deliverer *delivery.Deliverer
	mailboxes *messages.Server
}

func newDeliverer(e *Edge) *delivery.Deliverer {
	return &delivery.Deliverer{Cluster: e.cluster, Random: e.config.Random, Log: e.config.Log,
		NoOutbox: edge.ErrUnsupportedMethod, Post: messages.Post{}, Writes: e.supportsVersion,
		Send: func(ctx context.Context, m service.Message, body io.Reader) error {
			return e.mailboxes.Send(ctx, messages.Notification(m), body)
		}}
}

// supportsVersion reports whether every node supports a cluster version.
func (e *Edge) supportsVersion(version int) bool {
	c, ok := e.config.Cluster.(backend.Versioned)
	return ok && c.Writes(version)
}

// declared constructs the services without a node. Only their declarations may be used.
func declared() edge.Services { return services(&Edge{Edge: &edge.Edge{}}) }

// The rest of this file re-exports what commands and benchmarks need from the services: the bodies of admin requests,
// and a few rules that clients apply without a node.
type (
	// Outbox routes events to their recipients.
	Outbox = delivery.Outbox
	// Signatures is the policy for prescription signatures.
	Signatures = message.Signatures
	// EventsRequest is an admin request about events.
	EventsRequest = delivery.Request
	// EventsResponse is the response to an EventsRequest.
	EventsResponse = delivery.Response
	// EventStage is the lifecycle stage of an event type. The zero value is active.
	EventStage = systems.Lifecycle
	// Area holds the codes of the areas in which a postcode or a practice lies.
	Area = systems.Area
	// PostcodeSector holds the areas of the postcodes of one sector.
	PostcodeSector = systems.Sector
	// PostcodeGroup lists the postcodes of a sector that lie in one area.
	PostcodeGroup = systems.UnitGroup
	// Mailbox is a mailbox as an operator registers it.
	Mailbox = mailboxes.Mailbox
	// MailboxAddress is a mailbox as it is listed.
	MailboxAddress = mailboxes.Address
	// PointerPermission says which pointers an organisation may see through an application.
	PointerPermission = pointers.Permission
)

// MaxPostcodeSectors is the number of sectors that one EventsRequest may have.
const MaxPostcodeSectors = systems.MaxSectors

// SplitPostcode splits a whole postcode into its sector and its last two letters. It reports false for any other text.
func SplitPostcode(text string) (sector, unit string, ok bool) { return systems.SplitPostcode(text) }

// Numbers returns an allocator of NHS numbers, from the range for England and Wales or from the test range.
func Numbers(random io.Reader, test bool) func() (fhir.Number, error) {
	from := demographics.NumberRange{First: 400_000_000, Last: 799_999_999} // by their nine leading digits
	if test {
		from = demographics.TestNumbers()
	}
	return func() (fhir.Number, error) { return demographics.Allocate(random, from) }
}

// CheckPerson returns the error with which a node would reject a line of a patient file.
func CheckPerson(line []byte, now time.Time) error {
	_, err := demographics.ParseSeedAt(line, now)
	return err
}

// HasNumber reports whether a Patient claims an NHS number, valid or not.
func HasNumber(patient *fhir.Value) bool { return demographics.HasNumber(patient) }

// WithTestNumber gives a Patient without an NHS number one that follows from its id. Any other line is returned as it is.
func WithTestNumber(line []byte) (numbered []byte, given bool, err error) {
	return demographics.WithTestNumber(line)
}

// RestrictionEnded finds the end of a restriction in the versions of a Patient, newest first.
func RestrictionEnded(versions iter.Seq2[record.Record, error]) (demographics.RestrictionEnd, bool, error) {
	return demographics.RestrictionEnded(versions)
}

// PointerNames returns the pointer types and the flags of a PointerPermission.
func PointerNames() (types, flags []string) { return pointers.KnownTypes(), pointers.KnownFlags() }

// NewPointerID generates a pointer ID as a node does.
func NewPointerID(random io.Reader, producer string, person record.Subject) (pointers.ID, error) {
	return pointers.NewID(random, producer, person)
}

// PrescriptionID adds its check character to the rest of a prescription's id.
func PrescriptionID(key string) string { return key + string(prescriptions.CheckCharacter(key)) }

// PrepareOrder returns the response of $prepare for an order.
func PrepareOrder(order []byte, now time.Time) ([]byte, error) {
	b, err := message.ReadBundle(order)
	if err != nil {
		return nil, err
	}
	return message.Prepare(b, now)
}

// AfterRestore returns the tables that a restore empties in the control group, and the records that it writes. Tokens
// and sessions are dropped, because the restore could revive revoked ones. Webhooks are paused.
func AfterRestore() (drop []record.Table, set map[record.Key][]byte) {
	return []record.Table{record.Tokens, record.Sessions}, map[record.Key][]byte{delivery.PauseKey(): []byte("restored")}
}
