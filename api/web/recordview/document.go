package recordview

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"html/template"
	"mime"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"golang.org/x/net/html/charset"

	"vertebra/api/web"
)

const documentPath = "/records/document/"

// downloadPolicy keeps a provider's file from running scripts, using the node's origin or loading anything.
const downloadPolicy = "default-src 'none'; sandbox; frame-ancestors 'none'"

// documentPolicy is that of the page around a document. A provider's HTML is in a sandboxed frame, which has no scripts
// and no origin. The frame inherits this policy, which therefore allows inline styles and images.
const documentPolicy = "default-src 'none'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; script-src 'self'; " +
	"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// documentPage is the body of the page "document". At most one of Text, HTML and Image is set.
type documentPage struct {
	web.Patient
	Text, HTML string
	Image      template.URL
	// Incomplete is set if the provider stopped sending, or the document is too large for a page.
	Incomplete bool
	Back       web.Link
	Calls      []web.Response
}

// documentLink opens the document at Address.
type documentLink struct {
	web.Link
	Address string
}

// linkDocuments gives each pointer the links that open its documents. Referrals have their own panel instead.
// record is the NHS number and the reason, as person takes them.
func (p *personPage) linkDocuments(s session, record string) {
	for i := range p.Pointers.Items {
		one := &p.Pointers.Items[i]
		for _, address := range one.Addresses {
			link := web.Link{Text: "See referrals and bookings", URL: "#referrals"}
			if !strings.Contains(address, "/booking-and-referral/") {
				link.Text = "Open the document"
				link.URL = s.seal(documentPath, query("url", address, "custodian", one.custodianCode)+" "+record)
			}
			one.Documents = append(one.Documents, documentLink{link, address})
		}
	}
}

// document shows a text or an image from the retrieval proxy below the patient's banner, and downloads any other type.
// about is the proxy's query, a space and the record that the document was opened from.
func (v *view) document(w http.ResponseWriter, r *http.Request, s session, about string) {
	parameters, record, _ := strings.Cut(about, " ")
	number, _, _ := strings.Cut(record, " ")
	client := v.client(r, s)
	page := documentPage{Back: web.Link{Text: "Back to the record", URL: s.seal(personPath, record) + "#pointers"}}
	fail := func(resp web.Response, text string) {
		if resp.Status == http.StatusUnauthorized && text == "" {
			v.endSession(w, r, endedURL)
			return
		}
		v.notice(w, r, max(resp.Status, http.StatusBadRequest), web.Notice{Heading: "The document could not be opened",
			Text: cmp.Or(text, resp.Reason()), Calls: []web.Response{resp}, Next: page.Back})
	}
	read := client.Do(readPatient(number))
	if !read.OK() {
		fail(read, "")
		return
	}
	page.Patient = web.Patient{Result: gjson.ParseBytes(read.Body), Now: v.Now()}
	if page.Restricted() {
		v.notice(w, r, http.StatusForbidden, web.Notice{Heading: "The document could not be opened", Text: restrictedDocument,
			Calls: []web.Response{read}, Next: page.Back})
		return
	}
	if isRefresh(r) { // the document stays as it arrived
		w.WriteHeader(http.StatusNoContent)
		return
	}
	resp, sent := client.Stream(w, web.Request{Target: "/ssp/document" + parameters}, func(from http.Header) bool {
		if isShown(from) && !r.URL.Query().Has("download") {
			return false
		}
		setDownloadHeaders(w.Header(), from)
		return true
	})
	if sent {
		return
	}
	if resp.Status != http.StatusOK {
		fail(resp, documentProblem(resp))
		return
	}
	page.Calls = []web.Response{read, resp}
	page.setContent(resp)
	w.Header().Set("Content-Security-Policy", documentPolicy)
	v.pages.Render(w, http.StatusOK, "document", v.livePage(r, "A document", page))
}

const restrictedDocument = "The record is restricted or withdrawn. Ask the organisation that holds the document."

// documentProblem explains an error of the retrieval proxy or of the provider.
func documentProblem(resp web.Response) string {
	const holder = "The system that holds the document "
	switch code := resp.Get("issue.0.diagnostics").Str; {
	case code == "PATIENT_SENSITIVE":
		return restrictedDocument
	case code == "POINTER_CHECK_FAILED":
		return "The document is no longer shared, or your organisation may not open it."
	case strings.Contains(code, "_ENDPOINT_URL_"), strings.HasPrefix(code, "TOO_MANY_REQUESTS"):
		return holder + "is not responding. Try again later."
	case resp.Get("resourceType").Str == "OperationOutcome":
		return resp.Reason()
	case resp.Refused():
		return holder + "did not allow you to open it. Ask its organisation for a copy."
	case resp.Status == http.StatusNotFound, resp.Status == http.StatusGone:
		return holder + "no longer has it at this address. Ask its organisation for a copy."
	case resp.Status/100 == 3:
		return holder + "pointed to another address, which cannot be followed. Ask its organisation for a copy."
	}
	return holder + "did not send it. Try again later, or ask its organisation for a copy."
}

// mediaType returns the type of a response without its parameters, and the charset that it names.
func mediaType(header http.Header) (kind, encoding string) {
	kind, parameters, _ := mime.ParseMediaType(header.Get("Content-Type")) // a malformed type is downloaded
	return kind, parameters["charset"]
}

// inlineTypes lists the types that every browser can show on a page. Viewers such as the one for PDF do not work in a
// sandbox.
var inlineTypes = []string{
	"text/plain", "text/html", "text/xml", "text/csv", "image/png", "image/jpeg", "image/gif", "image/webp", "image/bmp",
	"image/svg+xml",
}

// fileExtensions has the usual extension of each type. The system's tables list rare ones first, and differ by machine.
var fileExtensions = map[string]string{
	"application/pdf": ".pdf", "application/rtf": ".rtf", "application/msword": ".doc", "application/dicom": ".dcm",
	"application/json": ".json", "application/xml": ".xml", "application/zip": ".zip",
	"application/vnd.openxmlformats-officedocument.wordprocessingml.document": ".docx",
	"application/vnd.oasis.opendocument.text":                                 ".odt",
	"text/plain": ".txt", "text/html": ".html", "text/xml": ".xml", "text/csv": ".csv", "text/rtf": ".rtf",
	"image/png": ".png", "image/jpeg": ".jpg", "image/gif": ".gif", "image/webp": ".webp", "image/bmp": ".bmp",
	"image/svg+xml": ".svg", "image/tiff": ".tiff",
}

// isShown reports whether a page can show a response.
func isShown(header http.Header) bool {
	kind, _ := mediaType(header)
	return header.Get("Content-Encoding") == "" && slices.Contains(inlineTypes, kind)
}

// setContent sets what the page shows of a response that is empty, or for which isShown is true.
func (p *documentPage) setContent(resp web.Response) {
	p.Incomplete = resp.Cut
	switch kind, _ := mediaType(resp.Header); {
	case len(bytes.TrimSpace(resp.Body)) == 0:
		p.Incomplete = true
	case strings.HasPrefix(kind, "image/"): // ParseMediaType has checked that kind is two tokens
		p.Image = template.URL("data:" + kind + ";base64," + base64.StdEncoding.EncodeToString(resp.Body))
	case kind == "text/html":
		p.HTML = decodeText(resp)
	default:
		p.Text = decodeText(resp)
	}
}

// decodeText returns a body as UTF-8. A body that names no charset is taken as UTF-8 if it is valid as such.
func decodeText(resp web.Response) string {
	body := resp.Body
	if resp.Cut { // it may end within a character
		body = bytes.TrimRightFunc(body, func(r rune) bool { return r == utf8.RuneError })
	}
	if _, named := mediaType(resp.Header); named == "" && utf8.Valid(body) {
		return string(body)
	}
	encoding, _, _ := charset.DetermineEncoding(resp.Body, resp.Header.Get("Content-Type"))
	text, _ := encoding.NewDecoder().Bytes(resp.Body) // it replaces invalid bytes
	return string(text)
}

// setDownloadHeaders makes the browser save a provider's response as a file.
func setDownloadHeaders(to, from http.Header) {
	to.Set("Content-Type", cmp.Or(from.Get("Content-Type"), "application/octet-stream"))
	to.Set("Content-Security-Policy", downloadPolicy)
	to["Content-Length"], to["Content-Encoding"] = from["Content-Length"], from["Content-Encoding"]
	kind, _ := mediaType(from)
	name := "document" + fileExtensions[kind]
	if _, syntax, _ := strings.Cut(kind, "+"); fileExtensions[kind] == "" && (syntax == "json" || syntax == "xml") {
		name += "." + syntax
	}
	to.Set("Content-Disposition", "attachment; filename="+name)
}

// sampleProvider returns the address at which the sandbox's sample trust serves documents.
func sampleProvider(client web.Client) string {
	const system = "https://fhir.nhs.uk/Id/"
	return client.Do(web.Request{Target: "/spine-directory/FHIR/R4/Endpoint" + query(
		"organization", system+"ods-organization-code|"+sampleTrust,
		"identifier", system+"nhsServiceInteractionId|urn:nhs:names:services:nrl:DocumentReference.content",
	)}).Get("entry.0.resource.address").Str
}
