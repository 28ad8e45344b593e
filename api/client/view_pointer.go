package client

import "encoding/json"

// Pointer is a view of a DocumentReference that points to a record.
type Pointer struct {
	ID, NHSNumber, Status string
	Type, Category        Coding
	// Custodian is the ODS code of the organisation that holds the record.
	Custodian   string
	Attachments []Attachment
	// Raw is the data that was parsed.
	Raw json.RawMessage
}

// Attachment is the address of a record in one format.
type Attachment struct {
	URL, ContentType, Title string
}

// ParsePointer returns a view of the body of ReadPointer, or of a result of SearchPointers.
func ParsePointer(data []byte) (Pointer, error) {
	v, err := parseResource(data, "DocumentReference")
	if err != nil {
		return Pointer{}, err
	}
	p := Pointer{
		ID:        v.Get("id").Str,
		NHSNumber: identifierOf(v.Get("subject"), nhsNumberSystem),
		Status:    v.Get("status").Str,
		Type:      codingOf(v.Get("type")),
		Category:  codingOf(v.Get("category.0")),
		Custodian: v.Get("custodian.identifier.value").Str,
		Raw:       data,
	}
	for _, a := range v.Get("content.#.attachment").Array() {
		p.Attachments = append(p.Attachments, Attachment{a.Get("url").Str, a.Get("contentType").Str, a.Get("title").Str})
	}
	return p, nil
}
