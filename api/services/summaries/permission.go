package summaries

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxFormBytes bounds the bodies that are no summaries.
const maxFormBytes = 64 << 10

// PermissionChange is a POST /$setPermission that is right by itself.
type PermissionChange struct {
	number fhir.Number
	to     Permission
}

// Subject is whose summary it is about.
func (c PermissionChange) Subject() record.Subject { return record.Subject(c.number) }

// Number is the number under which it was sent.
func (c PermissionChange) Number() fhir.Number { return c.number }

// Refuses reports whether nobody may see the summary from then on.
func (c PermissionChange) Refuses() bool { return c.to == No }

// Under is the same change under another number of the person.
func (c PermissionChange) Under(n fhir.Number) PermissionChange {
	c.number = n
	return c
}

// ParsePermission reads the Parameters of $setPermission and reports the first thing
// that is wrong with them.
func ParsePermission(body []byte) (PermissionChange, error) {
	form, err := parseForm(body, "Parameters")
	if err != nil {
		return PermissionChange{}, err
	}
	parts, err := permissionParts(form)
	if err != nil {
		return PermissionChange{}, err
	}
	// Exactly one number: with two it cannot be told whose permission was meant.
	var number string
	const name = "Parameter.Part 'nhsNumber'"
	named := 0
	for _, part := range parts {
		if part.Get("name").Str() == "nhsNumber" {
			number, named = part.Get("valueString").Str(), named+1
		}
	}
	switch {
	case named > 1:
		return PermissionChange{}, badValue("Exactly 1 " + name + " expected")
	case number == "":
		return PermissionChange{}, badValue("Missing value for " + name)
	}
	to, err := permissionCode(parts)
	if err != nil {
		return PermissionChange{}, err
	}
	n, ok := fhir.ParseNumber(number)
	if !ok {
		return PermissionChange{}, PermissionNumberUnknown()
	}
	return PermissionChange{n, to}, nil
}

// parseForm reads a small body of one resource type.
func parseForm(body []byte, kind string) (*fhir.Value, error) {
	if len(body) > maxFormBytes {
		return nil, TooLarge()
	}
	form, err := parse(body)
	if err != nil {
		return nil, err
	}
	return form, is(form.Get("resourceType"), kind, "resourceType")
}

// permissionParts returns the parts of the one parameter that there is to be.
func permissionParts(form *fhir.Value) ([]*fhir.Value, error) {
	const name = "setPermissions"
	var found []*fhir.Value
	for _, parameter := range form.Get("parameter").List() {
		if parameter.Get("name").Str() == name {
			found = append(found, parameter)
		}
	}
	switch len(found) {
	case 0:
		return nil, badValue("Parameter named '" + name + "' name not found")
	case 1:
		return found[0].Get("part").List(), nil
	}
	return nil, badValue("Exactly 1 Parameter named '" + name + "' expected")
}

// permissionCode returns the one code of the right system among the parts.
func permissionCode(parts []*fhir.Value) (Permission, error) {
	const named = "Parameter.Part named 'permissionCode' with valueCoding.system " + permissionSystem
	var found []*fhir.Value
	for _, part := range parts {
		if part.Get("name").Str() == "permissionCode" && part.Get("valueCoding").Get("system").Str() == permissionSystem {
			found = append(found, part.Get("valueCoding").Get("code"))
		}
	}
	switch len(found) {
	case 0:
		return "", badValue(named + " not found")
	case 1:
		if code := Permission(found[0].Str()); code == Ask || code == Yes || code == No {
			return code, nil
		}
		return "", InvalidValue(quoted(found[0]), "valueCoding.code")
	}
	return "", badValue("Exactly 1 " + named + " expected")
}

// SetPermission decides a POST /$setPermission that ParsePermission has found right.
// Nothing is deleted by it: the summary of a person who refuses is only not shown, and is
// shown again when the person changes mind. That it was set is written even where
// nothing changes: that the person was asked is a fact of its own.
func SetPermission(tx *txn.Tx, c PermissionChange, request record.RequestID) (fhir.Answer, error) {
	if !isRegistered(tx, c.number) {
		return fhir.Answer{}, PermissionNumberUnknown()
	}
	s, _, err := states.Get(tx, stateKey(c.number))
	if err != nil {
		return fhir.Answer{}, err
	}
	s.Permission = c.to
	return accepted(tx, request, states.Put(tx, stateKey(c.number), s)), nil
}
