package fhir

// Kind is the type of a JSON value.
type Kind uint8

// The kinds of JSON value.
const (
	KindNull Kind = iota
	KindBool
	KindNumber
	KindString
	KindArray
	KindObject
)

// Value is a JSON value that preserves the order of fields and the text of numbers, unlike the maps of encoding/json.
//
// A Value is a mutable tree. It is not safe for concurrent modification.
type Value struct {
	Kind Kind
	// Text is a string's characters, a number as it was written, or true or false.
	Text string
	// Items are the elements of an array.
	Items []*Value
	// Properties are the fields of an object. Their names are unique.
	Properties []Property
}

// Property is a field of an object.
type Property struct {
	Name  string
	Value *Value
}

// NewString returns a JSON string.
func NewString(s string) *Value { return &Value{Kind: KindString, Text: s} }

// NewArray returns a JSON array of items.
func NewArray(items ...*Value) *Value { return &Value{Kind: KindArray, Items: items} }

// NewObject returns a JSON object with the given properties.
func NewObject(properties ...Property) *Value {
	return &Value{Kind: KindObject, Properties: properties}
}

// Get returns the named field, or nil if v is nil, is not an object or lacks the field.
func (v *Value) Get(name string) *Value {
	if v == nil {
		return nil
	}
	for i := range v.Properties {
		if v.Properties[i].Name == name {
			return v.Properties[i].Value
		}
	}
	return nil
}

// At returns the element at index n of an array, or nil. It may be called on nil.
func (v *Value) At(n int) *Value {
	if v == nil || n < 0 || n >= len(v.Items) {
		return nil
	}
	return v.Items[n]
}

// List returns the elements of v, or nil if v is nil or not an array.
func (v *Value) List() []*Value {
	if v == nil {
		return nil
	}
	return v.Items
}

// Str returns the text of v, or "" if v is nil or not a string.
func (v *Value) Str() string {
	if v == nil || v.Kind != KindString {
		return ""
	}
	return v.Text
}

// Set replaces the named field, or appends it if it is new.
func (v *Value) Set(name string, value *Value) {
	for i := range v.Properties {
		if v.Properties[i].Name == name {
			v.Properties[i].Value = value
			return
		}
	}
	v.Properties = append(v.Properties, Property{Name: name, Value: value})
}

// SetFirst is like Set, but inserts a new field at the start.
func (v *Value) SetFirst(name string, value *Value) {
	if v.Get(name) != nil {
		v.Set(name, value)
		return
	}
	v.Properties = append([]Property{{Name: name, Value: value}}, v.Properties...)
}

// Delete removes a field and reports whether it existed.
func (v *Value) Delete(name string) bool {
	for i := range v.Properties {
		if v.Properties[i].Name == name {
			v.Properties = append(v.Properties[:i], v.Properties[i+1:]...)
			return true
		}
	}
	return false
}

// Clone returns a deep copy of v. The parts of the copy share three allocations.
func (v *Value) Clone() *Value {
	if v == nil {
		return nil
	}
	items, properties := v.countChildren()
	slabs := cloner{make([]Value, 1+items+properties), make([]*Value, items), make([]Property, properties)}
	return slabs.clone(v)
}

// countChildren returns the number of array elements and of fields at all levels of v.
func (v *Value) countChildren() (items, properties int) {
	if v == nil {
		return 0, 0
	}
	items, properties = len(v.Items), len(v.Properties)
	for _, item := range v.Items {
		i, p := item.countChildren()
		items, properties = items+i, properties+p
	}
	for _, property := range v.Properties {
		i, p := property.Value.countChildren()
		items, properties = items+i, properties+p
	}
	return items, properties
}

// cloner holds the unused parts of the slabs for one copy.
type cloner struct {
	values     []Value
	items      []*Value
	properties []Property
}

// clone limits the capacity of each slice, so that appending to it cannot overwrite its neighbour.
func (s *cloner) clone(v *Value) *Value {
	if v == nil {
		return nil
	}
	c := &s.values[0]
	c.Kind, c.Text, s.values = v.Kind, v.Text, s.values[1:]
	if v.Items != nil {
		n := len(v.Items)
		c.Items, s.items = s.items[:n:n], s.items[n:]
		for i, item := range v.Items {
			c.Items[i] = s.clone(item)
		}
	}
	if v.Properties != nil {
		n := len(v.Properties)
		c.Properties, s.properties = s.properties[:n:n], s.properties[n:]
		for i, p := range v.Properties {
			c.Properties[i] = Property{Name: p.Name, Value: s.clone(p.Value)}
		}
	}
	return c
}

// Equal reports whether a and b are equivalent. It ignores field order and compares numbers by their text. A nil or
// absent value equals an empty array, because FHIR has no empty collections.
func Equal(a, b *Value) bool {
	if a.empty() || b.empty() {
		return a.empty() && b.empty()
	}
	if a.Kind != b.Kind || a.Text != b.Text || len(a.Items) != len(b.Items) {
		return false
	}
	for i := range a.Items {
		if !Equal(a.Items[i], b.Items[i]) {
			return false
		}
	}
	for _, p := range a.Properties {
		if !Equal(p.Value, b.Get(p.Name)) {
			return false
		}
	}
	for _, p := range b.Properties { // comparing shared fields again would double the work at each level
		if a.Get(p.Name) == nil && !p.Value.empty() {
			return false
		}
	}
	return true
}

func (v *Value) empty() bool { return v == nil || v.Kind == KindArray && len(v.Items) == 0 }
