package service

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// Parameters returns the query of a request message by FHIR name, with the values in the order in which the client wrote
// them, over HTTP and native gRPC alike.
func Parameters(message proto.Message) map[string][]string {
	values := map[string][]string{}
	message.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := field.JSONName()
		switch {
		case field.Name() == "further":
			// Added below, because Range is unordered and these must follow the first value.
		case field.IsList():
			for i := range v.List().Len() {
				values[name] = append(values[name], v.List().Get(i).String())
			}
		default:
			values[name] = append(values[name], v.String())
		}
		return true
	})
	if m, ok := message.(interface {
		GetFurther() []*vertebrav1.Parameter
	}); ok {
		for _, p := range m.GetFurther() {
			values[p.GetName()] = append(values[p.GetName()], p.GetValue())
		}
	}
	return values
}
