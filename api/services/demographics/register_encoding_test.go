package demographics_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"vertebra/api/services/demographics"
)

// fillWith sets every string and list in v, so that a new field of a register fails the test until it is decoded.
func fillWith(v reflect.Value, text string) {
	switch {
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		item, _ := json.Marshal(map[string][]string{"name": {text}})
		v.SetBytes(item)
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			fillWith(value, text+field.Name)
		}
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fillWith(v.Index(0), text)
		fillWith(v.Index(1), "later "+text)
	default:
		v.SetString(text)
	}
}

// FuzzDecodeRegister compares the decoder with encoding/json.
func FuzzDecodeRegister(f *testing.F) {
	for _, text := range []string{"", "{", `"]}\`, "<Zoë>\u2028😀\x00\xff", `{"history":{"name":[{}]}} x`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, err := demographics.DecodeRegister([]byte(text))
		if err == nil && text != "" && !json.Valid([]byte(text)) {
			t.Errorf("%q was accepted", text)
		}
		var full, want demographics.Register
		fillWith(reflect.ValueOf(&full).Elem(), text)
		stored, err := full.AppendBinary(nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(stored, &want); err != nil {
			t.Fatal(err)
		}
		got, err := demographics.DecodeRegister(stored)
		if err != nil {
			t.Fatal(err)
		}
		clear(stored) // the store reuses its buffers
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestMissingRegisterIsEmpty(t *testing.T) {
	r, err := demographics.DecodeRegister(nil)
	if err != nil {
		t.Fatal(err)
	}
	if !r.IsZero() {
		t.Errorf("got %+v", r)
	}
}
