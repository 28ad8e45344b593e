package identity

import (
	"context"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const prefix = "/identity/FHIR/R4"

// Config configures the coordinator and the back office's API.
type Config struct {
	// Records lists the record types of the server and of all other services.
	Records  service.Catalogue
	Patients Patients
	// RegisterErasure records a completed erasure, in a transaction on record.ErasureRegister. It is idempotent.
	RegisterErasure func(tx *txn.Tx, e record.Erasure, now time.Time) error
	// Numbers allocates the NHS number of a new identity.
	Numbers func() (fhir.Number, error)
}

// Patients reads and changes Patient records. A method that takes a transaction changes the Patient of its subject, and
// emits the events of the change. Details are the elements that replace those of a Patient.
type Patients interface {
	// Read returns a Patient as the caller may see it.
	Read(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error)
	// Describe returns all resources that describe the identity under one number.
	Describe(r record.Reader, n fhir.Number) ([]*fhir.Value, error)
	// CheckDetails validates a partial Patient, and returns its details.
	CheckDetails(sent *fhir.Value, now time.Time) (*fhir.Value, error)
	// Merge runs its transactions through update. The only one that writes under source is the merge itself.
	Merge(source, target fhir.Number, now time.Time, update func(record.Subject, txn.Func) error) error
	// Unmerge makes a merged number a patient again, with at least the given confidentiality. Its versions continue
	// above read, the version of the survivor.
	Unmerge(tx *txn.Tx, details *fhir.Value, security people.Security, read uint64, now time.Time) error
	// Advance writes a new version that is higher than above, without an event, and returns it.
	Advance(tx *txn.Tx, above uint64) (uint64, error)
	// Relabel sets the confidentiality of a merged number, without an event.
	Relabel(tx *txn.Tx, security people.Security) error
	// Correct applies details. If wrong is set, the replaced values are not kept as history.
	Correct(tx *txn.Tx, details *fhir.Value, wrong bool, now time.Time) error
	SetSecurity(tx *txn.Tx, security people.Security, now time.Time) error
	Invalidate(tx *txn.Tx, now time.Time) error
	// Erase replaces the Patient, if there is one, with an invalidated one that has no details. It emits no event.
	Erase(tx *txn.Tx) error
	// Create stores the Patient of a new identity, and reports false if the number is in use.
	Create(tx *txn.Tx, former []byte, details *fhir.Value, security people.Security, now time.Time) (bool, error)
}

type server struct {
	vertebrav1.UnsafeIdentityServer
	Config
	env    *service.Env
	fenced fencedTables
	// endsAtDeath marks the tables whose open records a death ends.
	endsAtDeath [256]bool
	// erasable lists the record types whose records an erasure deletes.
	erasable service.Catalogue
}

func newServer(c Config, env *service.Env) *server {
	erasable := slices.DeleteFunc(c.Records.With(nil, c.recordTypes()...), func(t service.DeclaredType) bool {
		return t.Retention.Erasure != service.ErasureDeletes
	})
	c.Records = c.Records.Personal()
	s := &server{Config: c, env: env, fenced: newFencedTables(c.Records, erasable), erasable: erasable}
	for _, kind := range c.Records {
		s.endsAtDeath[kind.Table] = kind.Life.EndAtDeath != nil
	}
	return s
}

// New returns the back office's API. The module of NewCoordinator owns its tables and resumes its operations.
func (c Config) New(env *service.Env) service.Module {
	return service.Module{
		Name: "identity",
		API: service.API{
			Prefix: prefix, ContentTypes: rest.ContentTypes(),
			Proto: service.Bind[vertebrav1.IdentityServer](newServer(c, env),
				vertebrav1.RegisterIdentityServer, vertebrav1.RegisterIdentityHandlerServer),
		},
		Access: permissions(),
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
		Hooks:  service.Hooks{Notify: notify, NotifyWorkflow: workflow},
	}
}

// recordTypes declares the service's tables.
func (c Config) recordTypes() []service.RecordType {
	return []service.RecordType{{
		// These stay with their NHS number.
		Table: record.IdentityNotes, Auxiliary: []record.Table{record.IdentityOperations},
		Internal: "the back office's procedures, such as merges, and its notes",
		Retention: service.Retention{
			Period: "procedures 30 days; notes for ever", Why: "later decisions depend on earlier ones",
			Erasure: service.ErasureDeletes,
			Remains: "the NHS number: in procedures for 30 days, and in the notes about other patients for ever",
		},
		Reapply: c.hideFormerIdentity, Reapplied: "former identities",
	}, ordering.RecordType(), {
		Table: record.LegalHolds, Description: "legal holds",
		Retention: service.Retention{Period: "until released", Why: "the case decides", Erasure: service.ErasureDeletes},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionKeeps, NewIdentity: service.NewIdentityLeaves,
		},
		Reapply: reapplyHolds, Reapplied: "holds placed",
	}}
}

// permissions admits users with the back office's role and the operation's own scope.
func permissions() service.Access {
	var policy access.Policy
	var all []string
	for _, p := range [...]struct{ operation, scope string }{
		{"MergePatients", "merge"}, {"UnmergePatient", "unmerge"}, {"RestrictPatient", "restrict"},
		{"InvalidatePatient", "invalidate"}, {"GiveNewIdentity", "new-identity"}, {"MarkNotDuplicate", "not-duplicate"},
		{"UnlinkPatient", "unlink"}, {"ListReviewItems", "review"}, {"ReviewItems", "review"}, {"FindIdentityLink", "link"},
	} {
		all = append(all, "identity:"+p.scope)
		policy = append(policy, access.Rule{Operation: p.operation, Worker: access.Open, Scopes: []string{"identity:" + p.scope}})
	}
	policy = append(policy, access.Rule{Operation: "ReadIdentityOperation", Worker: access.Open, Scopes: slices.Compact(all)})
	return service.Access{Policy: policy, Allow: func(operation string, caller access.Caller) error {
		if !policy.Rule(operation).Allows(caller) || !slices.Contains(caller.Roles, access.BackOfficeRole) {
			return rest.Forbidden("The caller needs the role " + access.BackOfficeRole + " and the operation's scope")
		}
		return nil
	}}
}

// MergePatients implements vertebrav1.IdentityServer.
func (s *server) MergePatients(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.change(ctx, "MergePatients", r, (*planner).merge)
}

// UnmergePatient implements vertebrav1.IdentityServer.
func (s *server) UnmergePatient(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.change(ctx, "UnmergePatient", r, (*planner).unmerge)
}

// RestrictPatient implements vertebrav1.IdentityServer.
func (s *server) RestrictPatient(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.change(ctx, "RestrictPatient", r, (*planner).restrict)
}

// InvalidatePatient implements vertebrav1.IdentityServer.
func (s *server) InvalidatePatient(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.change(ctx, "InvalidatePatient", r, (*planner).invalidate)
}

// GiveNewIdentity implements vertebrav1.IdentityServer.
func (s *server) GiveNewIdentity(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.change(ctx, "GiveNewIdentity", r, (*planner).newIdentity)
}

// MarkNotDuplicate implements vertebrav1.IdentityServer.
func (s *server) MarkNotDuplicate(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.change(ctx, "MarkNotDuplicate", r, (*planner).notDuplicate)
}

// UnlinkPatient implements vertebrav1.IdentityServer.
func (s *server) UnlinkPatient(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.change(ctx, "UnlinkPatient", r, (*planner).unlink)
}

// ReviewItems implements vertebrav1.IdentityServer.
func (s *server) ReviewItems(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.change(ctx, "ReviewItems", r, (*planner).review)
}

// ListReviewItems implements vertebrav1.IdentityServer.
func (s *server) ListReviewItems(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.lookUp(ctx, "ListReviewItems", r, listItems)
}

// FindIdentityLink implements vertebrav1.IdentityServer.
func (s *server) FindIdentityLink(ctx context.Context, r *vertebrav1.IdentityRequest) (*httpbody.HttpBody, error) {
	return s.lookUp(ctx, "FindIdentityLink", r, findLink)
}
