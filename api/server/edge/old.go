package edge

import (
	"context"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// OldChange implements service.Store.
func (s *store) OldChange(ctx context.Context, at record.Subject, rule func(record.Reader) (record.Mutation, error)) error {
	return s.Update(ctx, at, txn.OldRule(rule))
}

// OldDecide implements service.Store.
func (s *store) OldDecide(ctx context.Context, at record.Subject, id record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error) {
	return s.UpdateOnce(ctx, at, id, txn.OldRule(rule))
}

// OldDecide implements service.Call.
func (c *call) OldDecide(ctx context.Context, at record.Subject, id record.RequestID, rule func(record.Reader) (fhir.Decision, error), replay service.ReplayFunc) (fhir.Answer, error) {
	return c.Write(ctx, at, id, service.OldWrite(rule), replay)
}

// OldDecidePerson implements service.Call.
func (c *call) OldDecidePerson(ctx context.Context, n fhir.Number, id record.RequestID, rule func(record.Reader, fhir.Number) (fhir.Decision, error), replay service.ReplayFunc) (fhir.Answer, error) {
	return c.Write(ctx, record.Subject(n), id, func(tx *txn.Tx) (fhir.Answer, error) {
		d, err := rule(tx.Untracked(), fhir.Number(tx.Subject()))
		return d.Answer, tx.OldMerge(d.Mutation, err)
	}, replay)
}

// Old converts a declaration to a module.
func Old[S any](s service.OldService, serve func(*service.Env) S, calls func(grpc.ServiceRegistrar, S), routes func(context.Context, *runtime.ServeMux, S) error) func(*service.Env) service.Module {
	return func(env *service.Env) service.Module {
		m := service.Module{Name: s.Name, Since: s.Since, Storage: s.Storage,
			API: service.API{Prefix: s.Prefix, Paths: s.Paths, ContentTypes: s.Types, ContentTypeOptional: s.Untyped, BodyLimits: s.Large,
				RateLimit: s.PerSecond, NoCorrelationID: s.NoCorrelationID, Encode: s.Form, Capability: s.Capability, PlainStatus: s.PlainStatus},
			Access: service.Access{Policy: s.Access, Allow: s.Allow, TokenOptional: s.OnTrust, SMARTTypes: s.SMARTTypes},
			Errors: service.ErrorFormat{Codes: s.Words, Mappings: s.Errors, Translate: s.Say, Unrouted: s.Unrouted},
			Hooks:  service.Hooks{Timers: service.OldTimers(s.Timers), Notify: s.Told, NotifyWorkflow: s.Notices, Seed: service.OldSeeder(s.Seed)},
		}
		if s.Plain != nil {
			m.Errors.Render = func(f service.Failure) ([]byte, string) { return s.Plain(f.Request, f.Status, f.Text, f.ID) }
		}
		if s.Follow != nil {
			m.Hooks.OnMutation = func(tx *txn.Tx, now time.Time) error { return s.Follow(tx.Untracked(), tx.Pending(), now) }
		}
		server := serve(env)
		if calls != nil {
			m.API.Proto = service.Bind(server, calls, routes)
		}
		if h, ok := any(server).(service.OldHTTPServer); ok {
			m.API.Routes = h.Routes()
			m.Errors.RenderRoute = func(f service.Failure) ([]byte, string) { return h.Refusal(f.Request, f.Err, f.Status, f.Text, f.ID) }
		}
		if h, ok := any(server).(interface{ Held() []service.Held }); ok {
			m.Hooks.Kinds = h.Held()
		}
		if h, ok := any(server).(interface{ Sections() []service.Section }); ok {
			m.Hooks.Sections = h.Sections()
		}
		if h, ok := any(server).(service.OldRecipient); ok {
			m.Hooks.Inbox = h.Inbox()
		}
		if h, ok := any(server).(interface {
			Keep(context.Context, service.Call, service.Published) error
		}); ok {
			m.Hooks.OnPublish = h.Keep
		}
		if h, ok := any(server).(interface {
			Tasks() map[record.Table]service.OldTask
		}); ok {
			m.Hooks.Tasks = service.OldTasks(h.Tasks())
		}
		if h, ok := any(server).(interface{ Metrics() []prometheus.Collector }); ok {
			m.Hooks.Metrics = h.Metrics()
		}
		if h, ok := any(server).(interface{ Operate() []service.OperatorCall }); ok {
			m.Hooks.Admin = h.Operate()
		}
		return m
	}
}
