package recordview

import (
	"cmp"
	"mime"
	"net/http"
	"strings"

	"vertebra/api/web"
)

const documentPath = "/records/document/"

// documentPolicy keeps a provider's page from running scripts, using the node's origin or loading anything.
const documentPolicy = "default-src 'none'; sandbox; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'"

// documentLink opens the document at Address.
type documentLink struct {
	web.Link
	Address string
}

// linkDocuments gives each pointer the links that open its documents. Referrals have their own panel instead.
func (p *personPage) linkDocuments(s session) {
	for i := range p.Pointers.Items {
		one := &p.Pointers.Items[i]
		for _, address := range one.Addresses {
			link := web.Link{Text: "See referrals and bookings", URL: "#referrals"}
			if !strings.Contains(address, "/booking-and-referral/") {
				link.Text = "Open the document"
				link.URL = s.seal(documentPath, p.Number()+" "+query("url", address, "custodian", one.custodianCode))
			}
			one.Documents = append(one.Documents, documentLink{link, address})
		}
	}
}

// document streams a document from the retrieval proxy. about is the NHS number, a space and the proxy's query.
func (v *view) document(w http.ResponseWriter, r *http.Request, s session, about string) {
	number, parameters, _ := strings.Cut(about, " ?")
	response := v.client(r, s).Stream(w, web.Request{Target: "/ssp/document?" + parameters}, func(from http.Header) {
		setDocumentHeaders(w.Header(), from)
	})
	if response.Status == http.StatusOK {
		return
	}
	n := web.Notice{Heading: "The document could not be opened", Text: response.Reason(), Calls: []web.Response{response},
		Next: web.Link{Text: "Back to the record", URL: s.seal(personPath, number) + "#pointers"}}
	switch code := response.Get("issue.0.diagnostics").Str; {
	case code == "PATIENT_SENSITIVE":
		n.Text = "The record is restricted or withdrawn. Ask the organisation that holds the document."
	case code == "POINTER_CHECK_FAILED":
		n.Text = "The document is no longer shared, or your organisation may not open it."
	case strings.Contains(code, "_ENDPOINT_URL_"), strings.HasPrefix(code, "TOO_MANY_REQUESTS"):
		n.Text = "The system that holds the document is not responding. Try again later."
	}
	v.notice(w, r, max(response.Status, http.StatusBadRequest), n)
}

// setDocumentHeaders shows text and images in the browser. Other types are downloaded, because viewers such as the one
// for PDF do not work under documentPolicy.
func setDocumentHeaders(to, from http.Header) {
	contentType := cmp.Or(from.Get("Content-Type"), "application/octet-stream")
	to.Set("Content-Type", contentType)
	to.Set("Content-Security-Policy", documentPolicy)
	to["Content-Length"], to["Content-Encoding"] = from["Content-Length"], from["Content-Encoding"]
	if !strings.HasPrefix(contentType, "text/") && !strings.HasPrefix(contentType, "image/") {
		name := "document"
		if extensions, _ := mime.ExtensionsByType(contentType); len(extensions) > 0 {
			name += extensions[0]
		}
		to.Set("Content-Disposition", "attachment; filename="+name)
	}
}

// sampleProvider returns the address at which the sandbox's sample trust serves documents.
func sampleProvider(client web.Client) string {
	const system = "https://fhir.nhs.uk/Id/"
	return client.Do(web.Request{Target: "/spine-directory/FHIR/R4/Endpoint" + query(
		"organization", system+"ods-organization-code|"+sampleTrust,
		"identifier", system+"nhsServiceInteractionId|urn:nhs:names:services:nrl:DocumentReference.content",
	)}).Get("entry.0.resource.address").Str
}
