package summaries

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxFormBytes limits the size of an alert or a permission request.
const maxFormBytes = 64 << 10

// PermissionChange is a validated POST /$setPermission.
type PermissionChange struct {
	number fhir.Number
	to     Permission
}

// Subject returns the patient.
func (c PermissionChange) Subject() record.Subject { return record.Subject(c.number) }

// ParsePermission parses the Parameters of $setPermission, and stops at the first error.
func ParsePermission(body []byte) (PermissionChange, error) {
	form, err := parseForm(body, "Parameters")
	if err != nil {
		return PermissionChange{}, err
	}
	parts, err := permissionParts(form)
	if err != nil {
		return PermissionChange{}, err
	}
	// Two NHS numbers would be ambiguous.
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
		return PermissionChange{}, permissionNumberUnknown()
	}
	return PermissionChange{number: n, to: to}, nil
}

// parseForm reads a small body of one resource type.
func parseForm(body []byte, kind string) (*fhir.Value, error) {
	if len(body) > maxFormBytes {
		return nil, tooLarge(maxFormBytes)
	}
	form, err := parse(body)
	if err != nil {
		return nil, err
	}
	return form, requireEqual(form.Get("resourceType"), kind, "resourceType")
}

// permissionParts returns the parts of the setPermissions parameter, which must occur once.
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

// SetPermission stores a permission. Withholding it hides the summary but does not delete it. An unchanged permission
// is stored too, as evidence that the patient was asked.
func SetPermission(tx *txn.Tx, c PermissionChange, request record.RequestID) (fhir.Response, error) {
	if !isRegistered(tx, c.number) {
		return fhir.Response{}, permissionNumberUnknown()
	}
	s, _, err := states.Get(tx, stateKey(c.number))
	if err != nil {
		return fhir.Response{}, err
	}
	s.Permission, s.SetFor, s.Own = c.to, "", ""
	return accepted(tx, request, states.Put(tx, stateKey(c.number), s)), nil
}

// sharedPermission is a permission that was sent for another of the patient's NHS numbers.
type sharedPermission struct {
	Permission Permission  `json:"permission"`
	SentFor    fhir.Number `json:"sentFor"`
	// Replaces is the version of the state that the request read. A later No stays.
	Replaces uint64 `json:"replaces"`
}

const permissionStep ordering.Kind[sharedPermission] = "summaries/permission"

// sharePermission applies a permissionStep. It keeps the number's own permission for an unmerge.
func sharePermission(tx *txn.Tx, p sharedPermission, _ time.Time) error {
	key := stateKey(fhir.Number(tx.Subject()))
	s, version, err := states.Get(tx, key)
	if err != nil || s.refused() && version != p.Replaces {
		return err
	}
	if s.SetFor == "" {
		s.Own = s.Permission
	}
	s.Permission, s.SetFor = p.Permission, p.SentFor
	states.Put(tx, key, s)
	return nil
}
