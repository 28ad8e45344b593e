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

// A request that read no patient, usually because it was rejected, is audited under the NHS numbers in its path, query,
// body or gRPC message.

// maxNamed limits the patients taken from a request's text.
const maxNamed = 4

// namedPeople lists the patients that a request names.
type namedPeople []record.Subject

// named returns the patients that the request names. It parses the body only for an authenticated caller, to bound the
// work that other clients can cause.
func (x *Exchange) named() namedPeople {
	var people namedPeople
	query, err := url.QueryUnescape(x.query)
	if err != nil {
		query = x.query
	}
	people.inText(x.path)
	people.inText(strings.ReplaceAll(query, " ", ""))
	if x.caller != nil {
		people.inBody(x.body)
	}
	// The message of a batch names the patients of its other operations too.
	if from := x.root(); from.message != nil && !x.batched {
		people.inMessage(from.message.ProtoReflect(), x.caller != nil)
	}
	return people
}

func (n *namedPeople) full() bool { return len(*n) >= maxNamed }

// inText adds the NHS numbers that stand alone in text, or are delimited as in a reference or token. It ignores ten
// digits inside a longer number, such as a phone number.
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

// inBody adds the NHS numbers in a JSON body.
func (n *namedPeople) inBody(body []byte) {
	if len(body) == 0 || n.full() {
		return
	}
	if v, err := fhir.ParseJSON(body); err == nil {
		n.inValue(v)
	}
}

// inValue adds the NHS numbers in a JSON value. It skips values that belong to another system, such as codes and phone
// numbers.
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

// inMessage adds the NHS numbers in a gRPC message, including its HTTP bodies if bodies is set.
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
