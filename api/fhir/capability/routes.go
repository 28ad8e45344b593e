package capability

import (
	"cmp"
	"strings"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Route is one method and path of a service.
type Route struct {
	Method string
	// Path is relative to the service's prefix and has no leading slash. A variable element is "*" or "{name}".
	Path string
	// Parameters are the names of the query parameters.
	Parameters []string
}

// ProtoRoutes returns the routes that the .proto files declare below a prefix, in the order of their declaration.
func ProtoRoutes(prefix string) []Route {
	var routes []Route
	protoregistry.GlobalFiles.RangeFilesByPackage("vertebra.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				routes = append(routes, routesOf(methods.Get(j), prefix)...)
			}
		}
		return true
	})
	return routes
}

// routesOf returns the routes of an RPC that are below the prefix.
func routesOf(rpc protoreflect.MethodDescriptor, prefix string) []Route {
	rule, _ := proto.GetExtension(rpc.Options(), annotations.E_Http).(*annotations.HttpRule)
	var routes []Route
	for _, binding := range append([]*annotations.HttpRule{rule}, rule.GetAdditionalBindings()...) {
		for method, pattern := range map[string]string{
			"GET": binding.GetGet(), "POST": binding.GetPost(), "PUT": binding.GetPut(), "PATCH": binding.GetPatch(), "DELETE": binding.GetDelete(),
		} {
			if path, ok := strings.CutPrefix(pattern+"/", prefix+"/"); ok {
				routes = append(routes, Route{method, strings.TrimSuffix(path, "/"), queryParameters(rpc.Input(), path)})
			}
		}
	}
	return routes
}

// queryParameters returns the names of the string fields of a request that its path does not fill.
func queryParameters(request protoreflect.MessageDescriptor, path string) []string {
	var names []string
	for i := range request.Fields().Len() {
		field := request.Fields().Get(i)
		if field.Kind() == protoreflect.StringKind && !strings.Contains(path, "{"+string(field.Name())+"}") {
			names = append(names, field.JSONName())
		}
	}
	return names
}

// shape splits the route's path into its resource type, if it starts with one, and the rest. In the rest, each variable
// element is "*".
func (r Route) shape() (resourceType, rest string) {
	elements := strings.Split(r.Path, "/")
	for i, element := range elements {
		if strings.HasPrefix(element, "{") {
			elements[i] = "*"
		}
	}
	if first := cmp.Or(elements[0], " ")[0]; first >= 'A' && first <= 'Z' {
		resourceType, elements = elements[0], elements[1:]
	}
	return resourceType, strings.Join(elements, "/")
}
