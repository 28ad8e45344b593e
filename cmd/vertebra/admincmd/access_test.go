package admincmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Key files are read in any text encoding, and errors identify common wrong formats.
func TestReadKeys(t *testing.T) {
	for name, test := range map[string]struct {
		text string
		keys int
		says string
	}{
		"a key":                    {`{"kid":"a","kty":"RSA"}`, 1, ""},
		"a set":                    {"{\"keys\":[{\"kid\":\"a\"},{\"kid\":\"b\"}]}\r\n", 2, ""},
		"a set behind a mark":      {"\ufeff" + `{"keys":[{"kid":"a"}]}`, 1, ""},
		"a set in UTF-16":          {"\xff\xfe{\x00\"\x00k\x00e\x00y\x00s\x00\"\x00:\x00[\x00{\x00}\x00]\x00}\x00", 1, ""},
		"a set without keys":       {`{"keys":[]}`, 0, "set without keys"},
		"keys that are one":        {`{"keys":{"kid":"a"}}`, 0, "not an array"},
		"a list without a set":     {` [{"kid":"a"}]`, 0, `{"keys": [...]}`},
		"a public key in PEM":      {"-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n", 0, "PEM"},
		"a certificate with notes": {"Bag Attributes\n-----BEGIN CERTIFICATE-----\nAAAA\n", 0, "PEM"},
		"a word":                   {`"kid"`, 0, "neither a JSON Web Key nor a set"},
		"half of a set":            {`{"keys":[`, 0, "not valid JSON"},
		"nothing":                  {"\r\n", 0, "empty"},
		"Windows-1252":             {"{\"kid\":\"\xfc\"}", 0, "UTF-8"},
	} {
		path := filepath.Join(t.TempDir(), "keys.json")
		if err := os.WriteFile(path, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		keys, err := readKeys(path)
		switch {
		case test.says == "" && (err != nil || len(keys) != test.keys):
			t.Errorf("%s: %s, %v", name, keys, err)
		case test.says != "" && (err == nil || !strings.Contains(err.Error(), test.says) || !strings.Contains(err.Error(), path)):
			t.Errorf("%s: %v, want it to say %s", name, err, test.says)
		}
	}
}
