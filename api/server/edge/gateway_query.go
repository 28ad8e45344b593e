package edge

import (
	"maps"
	"net/url"
	"slices"

	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// queryParser fills a request message from a query string. Unlike grpc-gateway's parser it keeps unknown and repeated
// parameters, so that services can report them.
type queryParser struct{}

// Parse implements runtime.QueryParameterParser. Each parameter fills the field with its JSON name. Values without a
// free field go to the field "further", or are dropped if the message has none.
func (queryParser) Parse(message proto.Message, values url.Values, filled *utilities.DoubleArray) error {
	m := message.ProtoReflect()
	fields := m.Descriptor().Fields()
	further := fields.ByName("further")
	for _, name := range slices.Sorted(maps.Keys(values)) { // sorted, for deterministic error messages
		rest := values[name]
		if name == "" { // API tools send "=" for an empty form row
			rest = slices.DeleteFunc(slices.Clone(rest), func(value string) bool { return value == "" })
		}
		if field := fields.ByJSONName(name); field != nil && field != further && field.Kind() == protoreflect.StringKind &&
			!filled.HasCommonPrefix([]string{string(field.Name())}) {
			rest = setText(m, field, rest)
		}
		if further == nil {
			continue
		}
		list := m.Mutable(further).List()
		for _, value := range rest {
			list.Append(protoreflect.ValueOfMessage((&vertebrav1.Parameter{Name: name, Value: value}).ProtoReflect()))
		}
	}
	return nil
}

// setText sets a string field and returns the values that do not fit.
func setText(m protoreflect.Message, field protoreflect.FieldDescriptor, values []string) []string {
	if field.IsList() {
		list := m.Mutable(field).List()
		for _, value := range values {
			list.Append(protoreflect.ValueOfString(value))
		}
		return nil
	}
	if len(values) > 0 {
		m.Set(field, protoreflect.ValueOfString(values[0]))
		values = values[1:]
	}
	return values
}
