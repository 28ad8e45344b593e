// Package service is the form that every service fills in: what it answers, to which callers, and in which words it refuses. The
// edge does the rest, for all of them in the same way.
//
// A service is one folder: a function that returns its [Service], its operations, which implement the server that its .proto
// file generates, and its rules. An operation is one call of [Edge.Serve]; what it may ask of the call is [Call]. A rule is
// a pure function of a [Reader] and the request, and may run more than once.
//
//	func (s *server) StorePlan(ctx context.Context, r *vertebrav1.StorePlanRequest) (*httpbody.HttpBody, error) {
//		store := service.Operation{Name: "StorePlan", Writes: true, Body: service.Body(r.GetBody())}
//		return s.edge.Serve(ctx, store, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
//			plan, err := ParsePlan(r)
//			...
//			return c.Decide(ctx, plan.Subject(), request, plan.store, plan.replay)
//		})
//	}
//
// Package api lists the services, one line for each.
package service
