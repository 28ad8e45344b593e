package ignored

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
)

// Header is the response header that names the ignored fields, as a list of strings in the syntax of RFC 8941.
const Header = "Vertebra-Ignored-Fields"

// Limits that keep the header small enough for proxies.
const (
	maxHeaderBytes = 2 << 10
	maxNameBytes   = 64
)

// Usage is the set of a request's values that a service uses. A value includes everything inside it.
type Usage map[*fhir.Value]bool

// Use marks values as used. It skips nil values.
func (u Usage) Use(values ...*fhir.Value) {
	for _, v := range values {
		if v != nil {
			u[v] = true
		}
	}
}

// Keep marks the parts of sent that have the same value in its stored copy. The copy may have further fields, and may
// lack blank items and whole extensions. Its other items must be in their original positions.
func (u Usage) Keep(sent, stored *fhir.Value) {
	switch {
	case sent == nil || stored == nil:
	case sent == stored:
		u.Use(sent)
	case sent.Kind == fhir.KindObject:
		for _, p := range sent.Properties {
			u.Keep(p.Value, stored.Get(p.Name))
		}
	case sent.Kind == fhir.KindArray:
		rest := stored.List()
		for _, item := range sent.Items {
			for len(rest) > 0 && isBlank(rest[0]) {
				rest = rest[1:]
			}
			if len(rest) > 0 && !isBlank(item) && item.Get("url").Str() == rest[0].Get("url").Str() {
				u.Keep(item, rest[0])
				rest = rest[1:]
			}
		}
	case sent.Text == stored.Text:
		u.Use(sent)
	}
}

// Fields returns the paths of the values in a request that are not used, such as Patient.name[0].text. root is the
// request's resource type. An element of which nothing is used has one path, and blank values have none.
func (u Usage) Fields(root string, request *fhir.Value) []string {
	paths, _ := u.unused([]byte(root), request)
	return paths
}

// unused returns the paths of the unused values in v, and reports whether any value in it is used. It appends to path.
func (u Usage) unused(path []byte, v *fhir.Value) (paths []string, used bool) {
	if u[v] || isBlank(v) {
		return nil, u[v]
	}
	visit := func(path []byte, child *fhir.Value) {
		more, partlyUsed := u.unused(path, child)
		paths, used = append(paths, more...), used || partlyUsed
	}
	for _, p := range v.Properties {
		visit(append(append(path, '.'), safeName(p.Name)...), p.Value)
	}
	for i, item := range v.Items {
		visit(append(strconv.AppendInt(append(path, '['), int64(i), 10), ']'), item)
	}
	if !used {
		return []string{string(path)}, false
	}
	return paths, true
}

// isBlank reports whether v holds nothing but nulls and white space.
func isBlank(v *fhir.Value) bool {
	switch v.Kind {
	case fhir.KindObject:
		return !slices.ContainsFunc(v.Properties, func(p fhir.Property) bool { return !isBlank(p.Value) })
	case fhir.KindArray:
		return !slices.ContainsFunc(v.Items, func(item *fhir.Value) bool { return !isBlank(item) })
	}
	return v.Kind == fhir.KindNull || strings.TrimSpace(v.Text) == ""
}

// Parameter returns the name of a search parameter, which the client chose, in a form that [Warn] can send.
func Parameter(name string) string {
	base, modifier, modified := strings.Cut(name, ":")
	if !modified {
		return safeName(name)
	}
	return safeName(base) + ":" + safeName(modifier)
}

// safeName shortens the name of a field, which the client chose, and replaces the characters that no FHIR name has.
func safeName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || '0' <= r && r <= '9' || 'A' <= r && r <= 'Z' || 'a' <= r && r <= 'z' {
			return r
		}
		return '?'
	}, name[:min(len(name), maxNameBytes)])
}

// Warn returns the response with a Header that names the fields, if there are any. If they do not all fit, the last
// item of the list is "...".
func Warn(resp fhir.Response, fields []string) fhir.Response {
	if len(fields) == 0 {
		return resp
	}
	var items []string
	size := 0
	for _, field := range fields {
		if size += len(field) + len(`"", `); size > maxHeaderBytes {
			items = append(items, `"..."`)
			break
		}
		items = append(items, `"`+field+`"`)
	}
	header := map[string]string{Header: strings.Join(items, ", ")}
	maps.Copy(header, resp.Header)
	resp.Header = header
	return resp
}
