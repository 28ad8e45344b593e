package edge

import (
	"net/http"
	"strings"
	"sync/atomic"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// writeRoutes recognises a write from its method and path alone. The .proto files give the routes, but only a service's
// method states whether it writes: many searches are sent by POST. So a route counts as a write only once Serve has
// shed a write on it. The maps never change, and it is safe for concurrent use.
type writeRoutes struct {
	grpc map[string]*writeRoute   // by full method name
	http map[string][]*writeRoute // by HTTP method, except GET
}

// writeRoute is a gRPC method or one of its HTTP bindings.
type writeRoute struct {
	operation string
	// prefix is an HTTP pattern up to its first variable, and rest the remainder.
	prefix, rest string
	// rejection is nil until the route is known to be a write.
	rejection atomic.Pointer[rejection]
}

func newWriteRoutes() writeRoutes {
	routes := writeRoutes{grpc: map[string]*writeRoute{}, http: map[string][]*writeRoute{}}
	protoregistry.GlobalFiles.RangeFilesByPackage("vertebra.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				m := methods.Get(j)
				name := string(m.Name())
				routes.grpc["/"+string(m.Parent().FullName())+"/"+name] = &writeRoute{operation: name}
				rule, _ := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
				routes.addRule(name, rule)
			}
		}
		return true
	})
	return routes
}

func (w writeRoutes) addRule(operation string, rule *annotations.HttpRule) {
	for method, pattern := range map[string]string{
		http.MethodPost: rule.GetPost(), http.MethodPut: rule.GetPut(),
		http.MethodPatch: rule.GetPatch(), http.MethodDelete: rule.GetDelete(),
	} {
		if pattern != "" {
			prefix, _, _ := strings.Cut(pattern, "{")
			route := &writeRoute{operation: operation, prefix: prefix, rest: pattern[len(prefix):]}
			w.http[method] = append(w.http[method], route)
		}
	}
	for _, additional := range rule.GetAdditionalBindings() {
		w.addRule(operation, additional)
	}
}

// find returns a request's route, or nil unless exactly one matches.
func (w writeRoutes) find(x *Exchange) (found *writeRoute) {
	if _, plain := x.carrier.(httpCarrier); !plain {
		return w.grpc[x.path]
	}
	for _, route := range w.http[x.method] {
		if route.matches(x.path) {
			if found != nil {
				return nil
			}
			found = route
		}
	}
	return found
}

// matches reports whether a path fits the route's pattern, in which a variable stands for one segment.
func (r *writeRoute) matches(path string) bool {
	path, ok := strings.CutPrefix(path, r.prefix)
	for pattern, more := r.rest, true; ok && more; {
		have, after, longer := strings.Cut(path, "/")
		var want string
		want, pattern, more = strings.Cut(pattern, "/")
		path, ok = after, more == longer && (have == want || have != "" && strings.HasPrefix(want, "{"))
	}
	return ok
}

// known returns the route's rejection, or nil if the route is nil or not known to be a write.
func (r *writeRoute) known() *rejection {
	if r == nil {
		return nil
	}
	return r.rejection.Load()
}
