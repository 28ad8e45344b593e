package fhir

import (
	"slices"
	"strconv"
	"strings"
)

// Pointer is a parsed JSON Pointer (RFC 6901). An empty Pointer refers to the whole document.
type Pointer []string

// The replacers are shared, because building one allocates up to 6 KB.
var (
	escapeStep   = strings.NewReplacer("~", "~0", "/", "~1")
	unescapeStep = strings.NewReplacer("~1", "/", "~0", "~")
	dropEscapes  = strings.NewReplacer("~0", "", "~1", "")
)

// ParsePointer parses a JSON Pointer and reports whether it is valid.
func ParsePointer(s string) (Pointer, bool) {
	if s == "" {
		return Pointer{}, true
	}
	if s[0] != '/' {
		return nil, false
	}
	steps := strings.Split(s[1:], "/")
	for i, step := range steps {
		if !strings.Contains(step, "~") {
			continue
		}
		if strings.Contains(dropEscapes.Replace(step), "~") {
			return nil, false
		}
		steps[i] = unescapeStep.Replace(step)
	}
	return steps, true
}

// String returns the pointer as ParsePointer reads it.
func (p Pointer) String() string {
	var b strings.Builder
	for _, step := range p {
		b.WriteByte('/')
		b.WriteString(escapeStep.Replace(step))
	}
	return b.String()
}

// Index returns step i as an index into an array.
func (p Pointer) Index(i int) (int, bool) {
	if i >= len(p) {
		return 0, false
	}
	return parseIndex(p[i])
}

// PatchOp is the type of a JSON Patch operation.
type PatchOp string

// The supported operations. The services do not accept move or copy.
const (
	PatchAdd     PatchOp = "add"
	PatchReplace PatchOp = "replace"
	PatchRemove  PatchOp = "remove"
	PatchTest    PatchOp = "test"
)

// PatchOperation is one operation of a JSON Patch (RFC 6902). Value is nil for a
// removal.
type PatchOperation struct {
	Op    PatchOp
	Path  Pointer
	Value *Value
}

// PatchError describes why an operation failed. Reason uses the wording of python-jsonpatch, which some clients match
// on. It may quote stored data, so it must never be logged.
type PatchError struct{ Reason string }

// Error omits the reason, which may contain patient data.
func (*PatchError) Error() string { return "fhir: patch does not apply" }

func patchError(parts ...string) error { return &PatchError{Reason: strings.Join(parts, "")} }

// Apply applies the operation to root in place, without copying o.Value. On failure it returns a *PatchError and leaves
// root unchanged.
//
// evanphx/json-patch is unsuitable because its error texts differ, and its decoding and encoding make it about 100
// times slower.
func (o *PatchOperation) Apply(root *Value) error {
	if len(o.Path) == 0 {
		if o.Op == PatchTest {
			return o.test(root)
		}
		return patchError("can't ", string(o.Op), " the whole document")
	}
	parent, err := resolve(root, o.Path[:len(o.Path)-1])
	if err != nil {
		return err
	}
	last := o.Path[len(o.Path)-1]
	switch parent.Kind {
	case KindObject:
		have := parent.Get(last)
		switch {
		case o.Op == PatchTest:
			return o.test(have)
		case o.Op == PatchAdd:
			parent.Set(last, o.Value)
		case have == nil:
			return patchError("can't ", string(o.Op), " non-existent object '", last, "'")
		case o.Op == PatchReplace:
			parent.Set(last, o.Value)
		case o.Op == PatchRemove:
			parent.Delete(last)
		}
		return nil
	case KindArray:
		return o.applyToArray(parent, last)
	}
	return patchError("can't index into a value with '", last, "'")
}

func (o *PatchOperation) applyToArray(parent *Value, step string) error {
	if o.Op == PatchAdd && step == "-" {
		parent.Items = append(parent.Items, o.Value)
		return nil
	}
	n, ok := parseIndex(step)
	if !ok {
		return patchError("'", step, "' is not a valid sequence index")
	}
	if n == len(parent.Items) && o.Op == PatchAdd {
		parent.Items = append(parent.Items, o.Value)
		return nil
	}
	if n >= len(parent.Items) {
		if o.Op == PatchRemove {
			return patchError("can't remove non-existent object '", step, "'")
		}
		return patchError("index '", step, "' is out of bounds")
	}
	switch o.Op {
	case PatchTest:
		return o.test(parent.Items[n])
	case PatchAdd:
		parent.Items = slices.Insert(parent.Items, n, o.Value)
	case PatchReplace:
		parent.Items[n] = o.Value
	case PatchRemove:
		parent.Items = slices.Delete(parent.Items, n, n+1)
	}
	return nil
}

func (o *PatchOperation) test(have *Value) error {
	if Equal(have, o.Value) {
		return nil
	}
	if have == nil {
		return patchError("member '", o.Path[len(o.Path)-1], "' not found")
	}
	return patchError(PythonRepr(have), " (", pythonType(have), ") is not equal to tested value ",
		PythonRepr(o.Value), " (", pythonType(o.Value), ")")
}

func resolve(root *Value, path Pointer) (*Value, error) {
	v := root
	for _, step := range path {
		switch v.Kind {
		case KindObject:
			child := v.Get(step)
			if child == nil {
				return nil, patchError("member '", step, "' not found")
			}
			v = child
		case KindArray:
			n, ok := parseIndex(step)
			if !ok {
				return nil, patchError("'", step, "' is not a valid sequence index")
			}
			if n >= len(v.Items) {
				return nil, patchError("index '", step, "' is out of bounds")
			}
			v = v.Items[n]
		default:
			return nil, patchError("can't index into a value with '", step, "'")
		}
	}
	return v, nil
}

// parseIndex reads an array index as RFC 6901 has it: digits, no leading zero.
func parseIndex(s string) (int, bool) {
	if s == "" || len(s) > 6 || len(s) > 1 && s[0] == '0' {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, 32)
	return int(n), err == nil && s[0] != '+'
}
