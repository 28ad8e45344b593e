package recordview

import (
	"cmp"

	"vertebra/api/web"
)

// issueDescriptions maps data-quality codes to descriptions for users.
var issueDescriptions = map[string]string{
	"no-birth-date": "No full birth date", "default-birth-date": "The birth date looks like a default", "placeholder-name": "The name looks like a placeholder",
	"no-address": "No home address", "no-postcode": "No postcode", "pseudo-postcode": "The postcode is a placeholder", "no-mobile": "No mobile number",
	"no-email": "No email address", "bad-phone": "A phone number is too short or too long", "no-practice": "No practice", "implausible-age": "Older than 115",
	"possible-duplicate": "Another record may belong to the same person", "unconfirmed": "Not confirmed for three years",
}

func findIssues(number string) web.Request {
	return web.Request{Target: "/data-quality/v1/Patient/" + number}
}

// readIssues builds the panel of data-quality issues.
func readIssues(resp web.Response) panel[string] {
	p := panel[string]{Calls: []web.Response{resp}}
	for _, code := range web.Texts(resp.Get("issues.#.code")) {
		p.Items = append(p.Items, cmp.Or(issueDescriptions[code], code))
	}
	return p
}
