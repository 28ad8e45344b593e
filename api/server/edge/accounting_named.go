package edge

import (
	"net/url"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/protobuf/reflect/protoreflect"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// A call that has looked at nobody, above all one that was refused before it could, is about the people whom it names:
// in its path, its query or its body, or in its gRPC message.

// maxNamed bounds the people whom a call is held to have asked about.
const maxNamed = 4

// namedPeople are the people whom a call names, at most maxNamed.
type namedPeople []record.Subject

// named are the people whom the call names. The body of a caller who is not known is not looked through: that would be
// work that anybody could cause.
func (x *Exchange) named() namedPeople {
	var people namedPeople
	query, err := url.QueryUnescape(x.query)
	if err != nil {
		query = x.query
	}
	people.inText(x.path)
	people.inText(strings.ReplaceAll(query, " ", ""))
	from := x.sentWith()
	if x.caller != nil {
		people.inBody(from.body)
	}
	if from.message != nil {
		people.inMessage(from.message.ProtoReflect(), x.caller != nil)
	}
	return people
}

// full reports whether more people would not be noted.
func (n *namedPeople) full() bool { return len(*n) >= maxNamed }

// inText adds the NHS numbers of a path, a query, or a text of a message. A number stands alone or is set off as references
// and tokens have it: ten digits within a longer number, a telephone number above all, are nobody's.
func (n *namedPeople) inText(text string) {
	const before, behind = "/|=:,", "/|&?#,"
	for at := 0; at < len(text) && !n.full(); {
		end := at
		for end < len(text) && '0' <= text[end] && text[end] <= '9' {
			end++
		}
		if end-at == 10 && (at == 0 || strings.IndexByte(before, text[at-1]) >= 0) && (end == len(text) || strings.IndexByte(behind, text[end]) >= 0) {
			if number, ok := fhir.ParseNumber(text[at:end]); ok && !slices.Contains(*n, record.Subject(number)) {
				*n = append(*n, record.Subject(number))
			}
		}
		at = end + 1
	}
}

// inBody adds those of a body that is JSON. What is none names nobody.
func (n *namedPeople) inBody(body []byte) {
	if len(body) == 0 || n.full() {
		return
	}
	if v, err := fhir.ParseJSON(body); err == nil {
		n.inValue(v)
	}
}

// inValue adds those of a JSON value. What has a system that is not the NHS number's is a code, a telephone number or
// the number of somebody else.
func (n *namedPeople) inValue(v *fhir.Value) {
	foreign := false
	if system := v.Get("system").Str(); system != "" {
		foreign = !strings.Contains(strings.ToLower(system), "nhs-number")
	}
	add := func(part *fhir.Value) {
		switch {
		case n.full():
		case part.Kind == fhir.KindString:
			if !foreign {
				n.inText(part.Text)
			}
		default:
			n.inValue(part)
		}
	}
	for _, property := range v.Properties {
		add(property.Value)
	}
	for _, item := range v.Items {
		add(item)
	}
}

// inMessage adds those of a gRPC message, and with bodies those of the bodies in it.
func (n *namedPeople) inMessage(m protoreflect.Message, bodies bool) {
	if body, ok := m.Interface().(*httpbody.HttpBody); ok {
		if bodies {
			n.inBody(body.GetData())
		}
		return
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.IsList():
			for i := 0; i < v.List().Len() && !n.full(); i++ {
				if f.Message() != nil {
					n.inMessage(v.List().Get(i).Message(), bodies)
				} else if f.Kind() == protoreflect.StringKind {
					n.inText(v.List().Get(i).String())
				}
			}
		case f.IsMap():
		case f.Message() != nil:
			n.inMessage(v.Message(), bodies)
		case f.Kind() == protoreflect.StringKind:
			n.inText(v.String())
		}
		return !n.full()
	})
}
