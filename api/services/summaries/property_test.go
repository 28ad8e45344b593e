package summaries_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// TestServiceAgainstModel compares random uploads and permission changes with a model.
func TestServiceAgainstModel(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		c := newFakeShard(ann)
		permitted, came := "Ask", []string{}
		pick := rapid.IntRange(0, 5)
		name := func(i int) string { return fmt.Sprintf("00000000-0000-0000-0000-%012d", i) }
		rt.Repeat(map[string]func(*rapid.T){
			"upload": func(rt *rapid.T) {
				id := name(pick.Draw(rt, "id"))
				err := c.upload(summary(ann, id))
				good := permitted != "No" && !slices.Contains(came, id)
				if (err == nil) != good {
					rt.Fatalf("upload: %q", textOf(err))
				}
				if good {
					came = append(came, id)
				}
			},
			"permit": func(rt *rapid.T) {
				permitted = rapid.SampledFrom([]string{"Ask", "Yes", "No"}).Draw(rt, "permission")
				c.must(t, c.permit(ann, permitted))
			},
			"": func(rt *rapid.T) {
				found := c.find(t, ann)
				current := at(found, "entry.0.resource.masterIdentifier.value")
				switch {
				case permitted == "No":
					if found != refusal {
						rt.Fatal(found)
					}
				case len(came) == 0:
					if at(found, "total") != "0" {
						rt.Fatal(found)
					}
				case current != came[len(came)-1] || at(found, "entry.0.resource.securityLabel.0.coding.0.code") != permitted:
					rt.Fatal(found)
				}
				for i := range 6 {
					got := c.get(t, ann, name(i))
					shown := permitted != "No" && len(came) > 0 && name(i) == came[len(came)-1]
					if (at(got, "identifier.value") == name(i)) != shown {
						rt.Fatal(got)
					}
				}
			},
		})
	})
}
