package visibility

import (
	"path"
	"strings"

	"github.com/tidwall/gjson"
)

// PointerTargets is the set of resources that record pointers lead to. See Rule.NeedsPointer.
type PointerTargets map[string]bool

// Add adds the targets of a DocumentReference.
func (t PointerTargets) Add(pointer []byte) {
	for _, url := range gjson.GetBytes(pointer, "content.#.attachment.url").Array() {
		t[targetKey(path.Base(path.Dir(url.Str)), path.Base(url.Str))] = true
	}
}

// Has reports whether a pointer leads to the resource.
func (t PointerTargets) Has(resourceType, id string) bool { return t[targetKey(resourceType, id)] }

func targetKey(resourceType, id string) string { return strings.ToLower(resourceType + "/" + id) }
