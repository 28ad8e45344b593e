package bulk

import (
	"bytes"
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// attachmentURLExtension holds the URL of an attachment that is not part of the export.
const attachmentURLExtension = "urn:vertebra:attachment-url"

// withoutAttachmentURLs moves the URL of each attachment in a resource to an extension. Bulk Data Access says that such a
// URL takes the export's access token, so a standard client would send its token to whoever published the attachment.
func withoutAttachmentURLs(body []byte) []byte {
	mayHave := func(name string) bool { return bytes.Contains(body, []byte(name)) }
	if !slices.ContainsFunc([]string{`ttachment"`, `"photo"`, `"presentedForm"`}, mayHave) {
		return body
	}
	resource, err := fhir.ParseJSON(body)
	if err != nil { // it was parsed before it was stored
		return body
	}
	moveAttachmentURLs(resource, false)
	return resource.JSON()
}

func moveAttachmentURLs(v *fhir.Value, isAttachment bool) {
	for _, item := range v.Items {
		moveAttachmentURLs(item, isAttachment)
	}
	for _, p := range v.Properties {
		holdsAttachments := p.Name == "attachment" || p.Name == "photo" || p.Name == "presentedForm" ||
			strings.HasSuffix(p.Name, "Attachment")
		moveAttachmentURLs(p.Value, holdsAttachments)
	}
	if url := v.Get("url"); isAttachment && url != nil {
		v.Delete("url")
		v.Set("extension", fhir.Array(append(v.Get("extension").List(), fhir.Object("url", attachmentURLExtension, "valueUrl", url))...))
	}
}
