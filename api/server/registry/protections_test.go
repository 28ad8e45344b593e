package registry

import (
	"encoding/json"
	"testing"
)

// narrows checks narrow against rows of the restored, later and expected registrations. An empty result means removal.
func narrows[T any](t *testing.T, narrow func(was, later T) (T, bool), rows [][3]string) {
	t.Helper()
	for _, row := range rows {
		var values [3]T
		for i, text := range row {
			if err := json.Unmarshal([]byte(text), &values[i]); err != nil && text != "" {
				t.Fatal(err)
			}
		}
		left, stays := narrow(values[0], values[1])
		got, _ := json.Marshal(left)
		want, _ := json.Marshal(values[2])
		if stays != (row[2] != "") || stays && string(got) != string(want) {
			t.Errorf("%s, then %s: %s, %v", row[0], row[1], got, stays)
		}
	}
}

func TestARestoreGrantsAnApplicationNothing(t *testing.T) {
	narrows(t, narrowApplication, [][3]string{
		{`{"keys":[{"kid":"1"},{"kid":"2"}]}`, `{"keys":[{"kid":"2"},{"kid":"3"}]}`, `{"keys":[{"kid":"2"}]}`},
		{`{"keysUrl":"https://a"}`, `{"keysUrl":"https://b"}`, `{}`},
		{`{"privileged":true,"name":"a"}`, `{"certificateBound":true,"name":"b"}`, `{"certificateBound":true,"name":"a"}`},
		{`{"certificateBound":true}`, `{"privileged":true}`, `{"certificateBound":true}`},
		{`{"organisation":"A"}`, `{"organisation":"B"}`, ""},
	})
}

func TestARestoreTrustsAProviderWithNothingMore(t *testing.T) {
	narrows(t, narrowIssuer, [][3]string{
		{`{"audiences":["a","b"]}`, `{"audiences":["b","c"]}`, `{"audiences":["b"]}`},
		{`{"audiences":["a"]}`, `{"audiences":["b"]}`, ""},
		{`{"keys":[{"kid":"1"},{"kid":"2"}]}`, `{"keys":[{"kid":"2"}]}`, `{"keys":[{"kid":"2"}]}`},
		{`{"keys":[{"kid":"1"}]}`, `{}`, ""},
		{`{"keysUrl":"https://a"}`, `{"keysUrl":"https://b"}`, ""},
		{`{"keysUrl":"https://a"}`, `{"keysUrl":"https://a","rolesUrl":"https://r"}`, `{"keysUrl":"https://a"}`},
	})
}
