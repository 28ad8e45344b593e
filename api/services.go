package api

import (
	"context"
	"io"
	"slices"
	"strings"

	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/api/server/delivery"
	"vertebra/api/server/edge"
	"vertebra/api/server/registry"
	"vertebra/api/server/release"
	"vertebra/api/server/tokens"
	"vertebra/api/services/batchtrace"
	"vertebra/api/services/bulk"
	"vertebra/api/services/deaths"
	"vertebra/api/services/deidentify"
	"vertebra/api/services/demographics"
	systems "vertebra/api/services/events"
	events "vertebra/api/services/events/operations"
	"vertebra/api/services/identity"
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
	"vertebra/api/services/prescriptions/operations"
	"vertebra/api/services/proxies"
	"vertebra/api/services/quality"
	"vertebra/api/services/recall"
	"vertebra/api/services/recordsearch"
	"vertebra/api/services/referrals"
	"vertebra/api/services/referrals/dos"
	"vertebra/api/services/registration"
	"vertebra/api/services/results"
	"vertebra/api/services/retention"
	"vertebra/api/services/retrieval"
	"vertebra/api/services/safeguarding"
	"vertebra/api/services/sds"
	"vertebra/api/services/submissions"
	"vertebra/api/services/summaries"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// services constructs all services. To add one, mount it in the list below.
func services(e *Edge) edge.Services {
	_, sandbox := e.config.Access.(access.Sandbox)
	patients := e.Mount(demographics.Config{Numbers: e.config.Numbers, Sandbox: sandbox}.New)
	patients.Unrouted = demographicsUnrouted
	referring := referrals.Config{Pointers: pointers.Registrar{}, Post: messages.Post{}}
	isWithheld := func(ctx context.Context, s systems.Subscription) (bool, error) {
		return e.Deliverer.WithholdsSubscription(ctx, s) // the Deliverer does not exist yet
	}
	prescribing := operations.Config{Index: demographics.Index{},
		Signatures: e.config.Signatures, Version: release.Tag, HasPrescribers: e.hasPrescribers}
	all := e.List(
		patients,
		e.Mount(summaries.New),
		e.Mount(pointers.NewProducer),
		e.Mount(pointers.NewConsumer),
		e.Mount(preferences.New),
		e.Mount(safeguarding.New),
		e.Mount(audit.Sources{Archive: e.accesses, Exports: bulk.ExportsOf, Prescriptions: prescriptions.Parties}.New),
		e.Mount(deidentify.Config{Domains: e.config.Domains, OptedOut: preferences.AllOptedOut}.New),
		e.Mount(events.MessagesConfig{
			Owner:        mailboxes.Owner,
			PublishHooks: func() []service.PublishHook { return e.services.PublishHooks() },
			IsWithheld:   isWithheld,
		}.New),
		e.Mount(events.SignalsConfig{CorrelationIDOptional: sandbox, Owner: mailboxes.Owner, IsWithheld: isWithheld}.New),
		e.Mount(func(env *service.Env) service.Module {
			e.mailboxes = messages.NewServer(env, messages.Config{
				Wait:             e.config.Limits.Wait,
				Inbox:            func(mailbox string) (service.Inbox, bool) { return e.services.Inbox(mailbox) },
				ServiceMailboxes: func() []string { return e.services.InboxMailboxes() },
				Notifier:         func(workflow string) string { return e.services.Notifier(workflow) },
				Withholds: func(ctx context.Context, m service.Message) (bool, error) {
					return e.Deliverer.WithholdsMessage(ctx, m)
				},
				Opens: func(ctx context.Context, caller access.Caller, mailbox string) (bool, error) {
					return registry.Registry{Cluster: e.cluster}.OpensMailbox(ctx, caller, mailbox)
				},
				Uncollected: delivery.Uncollected,
			})
			return e.mailboxes.Module()
		}),
		e.Mount(prescribing.New),
		e.Mount(operations.NewForPatients),
		e.Mount(proxies.New),
		e.Mount(immunisations.Config{Index: demographics.Index{}}.New),
		e.Mount(newborn.Config{FindSender: e.accesses.Writer}.New),
		e.Mount(deaths.Config{People: deaths.People{
			Index: demographics.Index{}, RecordDeath: demographics.RecordDeath, WithdrawDeath: demographics.WithdrawDeath,
			Activities: []deaths.Activity{
				{Table: record.Immunisations, Began: immunisations.OccurrenceTime},
				{Table: record.Activities, Began: submissions.EncounterStart},
			},
		}}.New),
		e.Mount(batchtrace.Config{Index: demographics.Index{}}.New),
		e.Mount(submissions.Config{Index: demographics.Index{}, Research: submissions.Research{
			OptedOut: preferences.OptedOut, IsOptOut: preferences.IsOptOut,
		}}.New),
		e.Mount(referring.New),
		e.Mount(referring.NewEReferrals),
		e.Mount(dos.New),
		e.Mount(quality.Config{Index: demographics.Index{}}.New),
		e.Mount(registration.Config{
			Mailboxes: mailboxes.Receivers, Receiving: mailboxes.ReceivingOrganisations,
			CheckAddress: demographics.CheckHomeAddress, ChangePractice: demographics.ChangePractice,
		}.New),
		e.Mount(implants.New),
		e.Mount(results.Config{FindSender: e.accesses.Writer, Index: demographics.Index{}}.NewReporting),
		e.Mount(results.NewReading),
		e.Mount(invitations.New),
		e.Mount(ods.New),
		e.Mount(sds.Config{
			IsApplication: e.isApplication, Owner: systems.Organisation,
			CheckAddress: e.config.Providers.CheckSandboxAddress,
		}.New),
		e.Mount(retrieval.Config{
			Backfill: pointers.URLBackfill(), DocumentSubjects: pointers.DocumentSubjects,
			SubjectsOfURLs: pointers.SubjectsOfURLs, PointerRule: pointers.ReadRule(),
			TLS: e.config.Providers.TLS, Dial: e.config.Providers.Dial,
			CheckSandboxAddress: e.config.Providers.CheckSandboxAddress,
		}.New),
	)
	// Each of these services reads the records of all that precede it.
	add := func(newModule func(*service.Env) service.Module) { all = append(all, e.List(e.Mount(newModule))...) }
	add(recall.Config{Records: catalogueOf(all)}.New)
	add(bulk.Config{
		Records: catalogueOf(all), OptedOut: preferences.OptedOut, Invite: invitations.Decide,
		Domain: func(ctx context.Context, env *service.Env, name string, at people.ViewFunc) (bulk.Pseudonyms, error) {
			return deidentify.DomainAt(ctx, env, e.config.Domains, name, at)
		},
	}.New)
	add(recordsearch.Config{Records: catalogueOf(all)}.New)
	add(patientrecord.Config{Records: catalogueOf(all), TokenPath: tokens.Path}.New)
	add(locator.Config{Records: catalogueOf(all), Histories: histories(e, prescribing)}.New)
	identities := identity.Config{
		Records: catalogueOf(all).With(nil, serverRecords()...), Patients: demographics.BackOffice{},
		Numbers: e.config.Numbers, RegisterErasure: retention.Register,
	}
	add(identities.NewCoordinator)
	add(identities.New)
	add(retention.Config{
		Records: catalogueOf(all).With(nil, serverRecords()...), EraseAgain: identities.EraseAgain, Local: e.localView(),
		Nodes: func() []string { return backend.NodeIDs(e.config.Cluster) },
	}.New)
	for i := range all {
		applyLegalHolds(&all[i].Module)
	}
	applyMutationHooks(all)
	return all
}

// localView returns the function that opens a view of a node's own replica, which may be stale but includes what a restore
// has written. It is nil for an Edge that no Node has opened.
func (e *Edge) localView() people.ViewFunc {
	if e.config.followers == nil {
		return nil
	}
	return func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		c, stale := e.config.Cluster, base.Freshness{Level: base.Positioned}
		return backend.WithView(ctx, c, subject, stale, func(v backend.View) error {
			// A restore starts a new era of log indexes, after its own writes.
			own, isNode := v.(*cluster.View)
			if isNode && own.Of != nil && own.Place.Index>>record.EraBits == own.Of.State.AppliedIndex()>>record.EraBits {
				return look(v)
			}
			return backend.ViewFunc(c, base.Freshness{})(ctx, subject, look)
		})
	}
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

// deleteLists deletes an application's lists of patients, and reports whether it had any. While an upgrade is held, it
// leaves them as the previous release does, because an application must be removable at any time.
func (e *Edge) deleteLists(ctx context.Context, application string) (had bool, err error) {
	if !e.cluster.Supports(versions.Release11) {
		return false, nil
	}
	subject, protected := systems.ListsKey(application).Subject, service.Protected(systems.RecordTypes()...)
	err = backend.UpdateProtected(ctx, e.cluster, subject, protected, func(tx *txn.Tx) (err error) {
		had, err = systems.DeleteAllLists(tx, application)
		return err
	})
	return had, err
}

// OperatorCalls returns the admin endpoints of the services and the server.
func (e *Edge) OperatorCalls() (all []service.AdminCall) {
	for _, s := range e.services {
		all = append(all, s.Hooks.Admin...)
	}
	signs, _ := e.config.Audit.(*audit.Log)
	return slices.Concat(all,
		registry.Registry{Cluster: e.cluster, Systems: systemsRegister(), DeleteOwned: e.deleteLists}.Operate(),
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
func newOutbox(of edge.Services) *delivery.Outbox {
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
		NoOutbox: edge.ErrUnsupportedMethod, Post: messages.Post{}, Withheld: e.config.withheld,
		Send: func(ctx context.Context, m service.Message, body io.Reader) error {
			return e.mailboxes.Send(ctx, messages.Notification(m), body)
		}}
}

// Declared constructs the services without a node. Only their declarations and hooks may be used.
func Declared() edge.Services { return services(&Edge{Edge: &edge.Edge{}}) }
