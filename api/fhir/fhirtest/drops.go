package fhirtest

import (
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
)

// Write runs a request on a new store. It returns everything that the write stores or emits, or else its error, and the
// paths of the fields that the response names as ignored.
type Write func(body []byte) (effect string, ignored []string)

// SilentDrops returns the paths of the values in a request that a write neither stores, acts on nor names as ignored.
// root is the first element of every path. It changes each value in turn, and expects another effect.
func SilentDrops(root string, request *fhir.Value, write Write) (paths []string) {
	effect, ignored := write(request.JSON())
	var visit func(path string, v *fhir.Value)
	visit = func(path string, v *fhir.Value) {
		if slices.Contains(ignored, path) {
			return
		}
		for _, p := range v.Properties {
			visit(path+"."+p.Name, p.Value)
		}
		for i, item := range v.Items {
			visit(path+"["+strconv.Itoa(i)+"]", item)
		}
		sent := v.Text
		if v.Kind == fhir.KindNull || strings.TrimSpace(sent) == "" {
			return
		}
		v.Text = otherValue(v)
		changed, named := write(request.JSON())
		v.Text = sent
		// A field that allows one value, such as a unit, may be named only when it has another.
		if changed == effect && slices.Equal(named, ignored) {
			paths = append(paths, path)
		}
	}
	visit(root, request)
	return paths
}

// otherValue returns a different text for a scalar. It changes the last digit if there is one, so that a date or a code
// usually stays valid and is not merely rejected.
func otherValue(v *fhir.Value) string {
	if v.Kind == fhir.KindBool {
		return strconv.FormatBool(v.Text != "true")
	}
	text := v.Text
	if at := strings.IndexByte(text, 'T'); at == len("2006-01-02") && len(text) >= len("2006-01-02T15:04") {
		at += len("T15:0") // the minute, rather than the offset
		return text[:at] + otherDigit(text[at]) + text[at+1:]
	}
	if at := strings.LastIndexAny(text, "0123456789"); at >= 0 {
		return text[:at] + otherDigit(text[at]) + text[at+1:]
	}
	return text + "x"
}

func otherDigit(digit byte) string {
	if digit == '1' {
		return "2"
	}
	return "1"
}
