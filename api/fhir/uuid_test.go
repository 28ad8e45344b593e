package fhir

import "testing"

func TestIsUUID(t *testing.T) {
	for text, want := range map[string]bool{
		"f94fa3d5-c58c-44a5-bfeb-8ef18b6d8952":          true,
		"F94FA3D5-C58C-04A5-0FEB-8EF18B6D8952":          true,
		"f94fa3d5c58c44a5bfeb8ef18b6d8952":              false,
		"{f94fa3d5-c58c-44a5-bfeb-8ef18b6d8952}":        false,
		"urn:uuid:f94fa3d5-c58c-44a5-bfeb-8ef18b6d8952": false,
		"f94fa3d5-c58c-44a5-bfeb-8ef18b6d895g":          false,
		"f94fa3d5c-58c-44a5-bfeb-8ef18b6d8952":          false,
		"":                                              false,
	} {
		if got := IsUUID(text); got != want {
			t.Errorf("IsUUID(%q) = %v", text, got)
		}
	}
}
