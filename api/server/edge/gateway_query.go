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

// queryParser fills a request message from a query string without losing
// anything: FHIR's rules name the parameters that are not known and refuse those
// that came twice, where grpc-gateway's own parser would refuse with its own words
// or keep the last.
type queryParser struct{}

// Parse implements runtime.QueryParameterParser. A parameter goes to the field
// whose JSON name it has; what has no field or one that the path has filled, and further
// values of a field that holds one, go to `further` when the message has it and are ignored
// otherwise.
func (queryParser) Parse(message proto.Message, values url.Values, filled *utilities.DoubleArray) error {
	m := message.ProtoReflect()
	fields := m.Descriptor().Fields()
	further := fields.ByName("further")
	for _, name := range slices.Sorted(maps.Keys(values)) { // so that messages name several in one order
		rest := values[name]
		if name == "" { // without a value either it is a blank row of a program's form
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

// setText sets a text field and returns the values that it has no room for.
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
