package bulk

import "testing"

func TestAttachmentURLsMoveToAnExtension(t *testing.T) {
	const moved = `{"url":"urn:vertebra:attachment-url","valueUrl":"https://a.example"}`
	for body, want := range map[string]string{
		`{"content":[{"attachment":{"title":"Plan","url":"https://a.example"}}]}`:         `{"content":[{"attachment":{"title":"Plan","extension":[` + moved + `]}}]}`,
		`{"photo":[{"extension":[{"url":"urn:own"}],"url":"https://a.example"}]}`:         `{"photo":[{"extension":[{"url":"urn:own"},` + moved + `]}]}`,
		`{"extension":[{"url":"urn:own","valueAttachment":{"url":"https://a.example"}}]}`: `{"extension":[{"url":"urn:own","valueAttachment":{"extension":[` + moved + `]}}]}`,
		`{"content":[{"attachment":{"data":"YQ=="}}]}`:                                    `{"content":[{"attachment":{"data":"YQ=="}}]}`,
	} {
		if got := string(withoutAttachmentURLs([]byte(body))); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
